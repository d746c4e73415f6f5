#include "resources/guest/volumes.hpp"

#include <map>
#include <string_view>

#include "resources/common/shell.hpp"
#include "resources/guest/held_services.hpp"
#include "resources/model/vm_metadata.hpp"

namespace cierzo {
namespace {

// `locate NAME SERIAL MOUNT` sets $device, and $directory to the mount point without symlinks.
// A takeover waits for it, so it starts no process. In vpd_pg80, the serial number follows a byte
// with its length, which is a newline or another control character.
constexpr std::string_view locate_functions = R"sh(
volume_fails() {
  echo "volume $volume: $*"
  exit 1
}
find_volume() {
  volume=$1 device=
  for block in /sys/block/vd*; do
    serial=
    { read -r serial <"$block/serial"; } 2>/dev/null
    [ "$serial" != "$2" ] || device=/dev/${block##*/}
  done
  [ -n "$device" ] || for block in /sys/block/sd*; do
    serial=
    { while LC_ALL=C IFS= read -r serial; do :; done <"$block/device/vpd_pg80"; } 2>/dev/null
    case $serial in "$2" | *[[:cntrl:]]"$2") device=/dev/${block##*/} ;; esac
  done
  [ -n "$device" ]
}
locate() {
  find_volume "$@" || volume_fails "no disk has the serial number $2"
  resolve "$3"
}
resolve() {
  if cd -P "$1" 2>/dev/null; then
    directory=$PWD
    cd /
  else
    directory=$(readlink -f "$1") || directory=$1
  fi
}
is_mounted() {
  while read -r source target rest; do
    [ "$source $target" != "${1:-$device} $directory" ] || return 0
  done </proc/mounts
  return 1
}
)sh";

// A volume is new only on positive evidence: its first 16 MiB read as zeros, or it has the mark of
// an unfinished format. A failed read gives neither. The mark is in the last MiB, which the file
// system leaves free. Once mkfs has run it is in the boot sector too, because the end moves when
// the volume grows.
constexpr std::string_view format_functions = R"sh(
unfinished='cierzo: this volume is being formatted'
mebibytes() { dd if="$device" bs=1048576 skip="$1" count="$2" 2>/dev/null; }
is_ext4() { [ "$(od -An -tx1 -j1080 -N2 "$device")" = " 53 ef" ]; }
is_new() {
  for at in 0 "$size"; do
    [ "$(dd if="$device" bs=64 skip=$((at * 16384)) count=1)" != "$unfinished" ] || return 0
  done 2>/dev/null
  ! is_ext4 && [ "$(mebibytes 0 16 | sha256sum)" = \
    "080acf35a507ac9849cfcba47dc2ad83e01b75663a516279c8b9d243b719643e  -" ]
}
# A quicker test for a takeover. It sets $blocks if the boot sector has no mark, and the superblock
# has the magic number of ext4 and the time of a mount.
was_in_use() {
  set -- $(od -An -v -tu4 -N1084 "$device")
  [ $# = 271 ] && [ "$1" = 0 ] && [ $((${271} % 65536)) = $((0xef53)) ] && [ "${268}" != 0 ] &&
    blocks=${258}
}
mark() {
  printf '%s\0' "$1" | dd of="$device" bs=512 seek=$(($2 * 2048)) conv=sync,notrunc,fsync \
    2>/dev/null || volume_fails "cannot write to $device"
}
format() {
  command -v mkfs.ext4 >/dev/null ||
    volume_fails "mkfs.ext4 is not installed in this image; install e2fsprogs"
  staging=/run/cierzo/new-volume
  umount $staging 2>/dev/null
  mark "$unfinished" "$size"
  mkfs.ext4 -q -F -b 4096 -m 0 -L "$volume" -E nodiscard,lazy_journal_init=1 "$device" "${size}M" \
    </dev/null && mark "$unfinished" 0 && mkdir -p $staging && mount -t ext4 "$device" $staging ||
    volume_fails "cannot format $device"
  rmdir $staging/lost+found  # Databases take it for one of their own directories.
  if ! error=$(cp -a "$directory/." $staging 2>&1); then
    umount $staging
    volume_fails "cannot copy the files of $directory, which are unchanged: ${error##*: }"
  fi
  chown "$(stat -c %u:%g "$directory")" $staging && chmod "$(stat -c %a "$directory")" $staging &&
    umount $staging || volume_fails "cannot finish formatting $device"
  mark '' "$size"
  mark '' 0
}
)sh";

// A service that the guest has started by itself would keep writing below the mount point. It is
// stopped, and started again once all volumes are mounted. Later boots mount them from /etc/fstab
// before any service starts. If a volume has data from another root disk, as in a standby or after
// a change of the image, the service is held instead (held_services.hpp).
constexpr std::string_view mount_functions = R"sh(
# systemd also stops the services that depend on the unit. A socket or a timer would start it.
note_unit() {
  ! grep -qsxF "$1" /run/cierzo/stopped-units || return 0
  printf '%s\n' "$1" >>/run/cierzo/stopped-units || return 1
  for other in $(systemctl show --value -p RequiredBy -p BoundBy -p ConsistsOf "$1"); do
    case $other in *.service) ! systemctl -q is-active "$other" || note_unit "$other" ;; esac
  done
  for other in $(systemctl show --value -p TriggeredBy "$1"); do
    ! systemctl -q is-active "$other" || note_unit "$other" || return 1
  done
}
stop_users() {
  [ ! -d /run/systemd/system ] || timeout 60 systemctl is-system-running --wait >/dev/null 2>&1
  for process in /proc/[0-9]*; do
    [ -e "$process/exe" ] || continue
    ls -l "$process/cwd" "$process/fd" 2>/dev/null | grep -qE " -> $directory(/|\$)" || continue
    ! grep -qs "CIERZO_RUN=${CIERZO_RUN:-none}" "$process/environ" || continue
    unit=$(sed -n 's|.*/system\.slice/\(.*/\)*\([^/]*\.service\).*|\2|p' "$process/cgroup" |
      head -n 1)
    [ -n "$unit" ] && ! grep -qs "/$unit" /proc/$$/cgroup &&
      note_unit "$unit" && systemctl stop $(cat /run/cierzo/stopped-units) && continue
    if [ -n "$was_preparing" ]; then  # Only `prepare_standby` can have left it.
      kill -s KILL "${process#/proc/}" 2>/dev/null
    else
      volume_fails "$(cat "$process/comm") already uses $directory; start it from the role instead"
    fi
  done
}
# A file system that cannot grow still has its data, so the roles may start.
grow() {
  resize2fs "$@" >/dev/null 2>&1 ||
    echo "cierzo: resize2fs cannot grow the file system on $1" | tee /dev/kmsg
}
fstab_options=noatime,nofail,x-systemd.before=local-fs.target,x-cierzo
# A guest that has missed the hot-plug finds the volume by a scan, or else at its next boot.
await_volume() {
  tries=0
  until find_volume "$@" && [ -b "$device" ]; do
    tries=$((tries + 1))
    if [ $tries = 40 ]; then
      echo 1 >/sys/bus/pci/rescan
      for scan in /sys/class/scsi_host/*/scan; do echo '- - -' >"$scan"; done
    fi 2>/dev/null
    [ $tries != 200 ] || volume_fails "the guest has not noticed it; without the modules" \
      "virtio_scsi and sd_mod, it needs scsi_disks: none"
    sleep 0.05
  done
}
mount_volume() {
  # A booting guest scans its SCSI bus in the background.
  { [ -z "$taking_over" ] && find_volume "$@"; } || await_volume "$@"
  resolve "$3"
  read -r sectors <"/sys/block/${device##*/}/size"
  size=$((sectors / 2048 - 1)) blocks=
  if ! is_mounted; then
    [ -d "$directory" ] || mkdir -p "$directory" || volume_fails "cannot create $directory"
    { [ -z "$was_preparing" ] && is_mounted cierzo-standby; } || stop_users
    if ! { [ -n "$taking_over" ] && was_in_use; } && is_new; then
      ! is_mounted cierzo-standby || umount -l "$directory"
      format
    else
      : >/run/cierzo/found-data
    fi
    error=$(mount -t ext4 -o noatime "$device" "$directory" 2>&1) ||
      volume_fails "$device is not empty and cannot be mounted; repair it with e2fsck: $error"
  fi
  [ "${blocks:-$(od -An -tu4 -j1028 -N4 "$device")}" -ge $((size * 256)) ] ||
    grow "$device" "${size}M"
  echo "$directory" >>$mount_list
  [ -z "$taking_over" ] || return 0
  [ -d /run/systemd/system ] && uuid=$(blkid -p -s UUID -o value "$device") || return 0
  fstab="${fstab}UUID=$uuid $directory ext4 $fstab_options 0 2
"
}
mount_list=/run/cierzo/volumes
[ -n "$taking_over" ] || mount_list=$mount_list.new
: >$mount_list
)sh";

// A service may get the address before the volume is mounted, so the mount point is covered with a
// read-only file system. /etc/fstab protects a boot that follows an interrupted takeover.
constexpr std::string_view expect_functions = R"sh(
expect_volume() {
  volume=$1
  resolve "$3"
  [ ! -e "/dev/disk/by-label/$volume" ] ||
    volume_fails "a file system of the image has this label; give that another one"
  fstab="${fstab}LABEL=$volume $directory ext4 $fstab_options 0 2
"
  # No directory can be created below another mount point, which is covered already.
  ! is_mounted cierzo-standby && mkdir -p "$directory" 2>/dev/null || return 0
  stop_users
  mount -t tmpfs -o ro cierzo-standby "$directory" || volume_fails "cannot cover $directory"
}
)sh";

constexpr std::string_view mounted_part =
    R"sh([ -n "$taking_over" ] || mv -f $mount_list /run/cierzo/volumes || exit 1
if [ -s /run/cierzo/stopped-units ]; then
  set --
  while read -r unit; do set -- "$@" "$unit"; done </run/cierzo/stopped-units
  systemctl start --no-block "$@"
  : >/run/cierzo/stopped-units
fi
)sh";

// Also runs without volumes, because the guest would wait at each boot for one that was removed.
constexpr std::string_view fstab_part = R"sh(if [ -d /run/systemd/system ] &&
  [ -z "$taking_over" ] &&
  [ "$(grep -s ,x-cierzo /etc/fstab)" != "$(printf %s "$fstab")" ]; then
  { grep -sv ,x-cierzo /etc/fstab; printf %s "$fstab"; } >/etc/fstab.cierzo && sync &&
    mv -f /etc/fstab.cierzo /etc/fstab && sync || exit 1
fi
)sh";

// Grows the ext4 file system of the first disk, if it fills the disk or is the root file system in
// a partition. cloud-init does the same for other file systems. The first SCSI disk may be a
// volume, whose last MiB must stay free.
constexpr std::string_view grow_root_part = R"sh(while read -r source target kind rest; do
  case $kind:$source:$target in
    ext4:/dev/[sv]da:*)
      grep -qs vol- "/sys/block/${source##*/}/device/vpd_pg80" || grow "$source"
      ;;
    ext4:/dev/[sv]da[0-9]*:/)
      growpart "${source%%[0-9]*}" "${source#/dev/?da}" >/dev/null 2>&1
      grow "$source"
      ;;
  esac </dev/null
done </proc/mounts
)sh";

// Calls a shell function for each volume. An outer mount point comes before those below it.
std::string for_each_volume(const std::string& function, const Volumes& volumes) {
  std::map<std::string, std::string> by_mount;
  for (const auto& [name, volume] : mounted_volumes(volumes)) by_mount[volume.mount] = name;
  std::string text;
  for (const auto& [mount, name] : by_mount) {
    text += function + " " + shell_quote(name) + " " + shell_quote(volume_serial(name)) + " " +
            shell_quote(mount) + "\n";
  }
  return text;
}

}  // namespace

GuestDisks guest_disks_of(const VmMetadata& vm) {
  return {vm.disk_bytes != 0, mounted_volumes(vm.volumes), hotplug_of(vm)};
}

std::string find_volume_data_snippet(const Volumes& volumes) {
  // The magic number of ext4 is at byte 1080.
  return std::string(locate_functions) + R"sh(may_have_data=
find_data() {
  find_volume "$@" && [ "$(od -An -tx1 -j1080 -N2 "$device")" = ' 00 00' ] || may_have_data=yes
}
)sh" + for_each_volume("find_data", volumes);
}

std::string prepare_mount_points_snippet(const GuestDisks& disks) {
  std::string text = "fstab= PATH=$PATH:/usr/sbin:/sbin\n";
  text.append(locate_functions).append(mount_functions).append(expect_functions);
  if (disks.grows_root) text += grow_root_part;
  return text.append(for_each_volume("expect_volume", disks.volumes)).append(fstab_part);
}

std::string vacate_mount_points_snippet(const GuestDisks& disks) {
  std::string text = "was_preparing=yes\n";
  text.append(locate_functions).append(mount_functions);
  return text + "vacate() { resolve \"$3\" && stop_users; }\n" +
         for_each_volume("vacate", disks.volumes);
}

std::string mount_volumes_snippet(const GuestDisks& disks) {
  std::string text = "fstab=\n";
  if (!disks.grows_root && disks.volumes.empty()) return text.append(fstab_part);
  text += "PATH=$PATH:/usr/sbin:/sbin\n";
  text.append(locate_functions).append(format_functions).append(mount_functions);
  if (disks.grows_root) text.append("[ -n \"$taking_over\" ] || ").append(grow_root_part);
  text += for_each_volume("mount_volume", disks.volumes);
  // The hold comes first, because with /etc/fstab a reboot starts the services on the volumes.
  text += "if [ -e /run/cierzo/found-data ]; then\n" + hold_services_snippet() + "fi\n";
  return text.append(fstab_part).append(mounted_part);
}

std::string require_volumes_snippet(const Volumes& volumes) {
  if (volumes.empty()) return {};
  return std::string(locate_functions) + R"sh(require_volume() {
  locate "$@"
  is_mounted || volume_fails "not mounted at $3, so the role must not start"
}
)sh" + for_each_volume("require_volume", volumes);
}

}  // namespace cierzo
