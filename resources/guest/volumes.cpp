#include "resources/guest/volumes.hpp"

#include <map>
#include <string_view>

#include "resources/common/shell.hpp"

namespace cierzo {
namespace {

// `locate NAME SERIAL MOUNT` sets $device, and $directory to the mount point without symlinks.
constexpr std::string_view locate_functions = R"sh(
volume_fails() {
  echo "volume $volume: $*"
  exit 1
}
locate() {
  volume=$1 device=
  for block in /sys/block/vd*; do
    serial=
    { read -r serial <"$block/serial"; } 2>/dev/null
    [ "$serial" != "$2" ] || device=/dev/${block##*/}
  done
  [ -n "$device" ] || for block in /sys/block/sd*; do
    [ "$(tail -c +5 "$block/device/vpd_pg80" 2>/dev/null)" != "$2" ] || device=/dev/${block##*/}
  done
  [ -n "$device" ] || volume_fails "no virtio disk has the serial number $2"
  directory=$(readlink -f "$3") || directory=$3
}
is_mounted() {
  while read -r source target rest; do
    [ "$source $target" != "$device $directory" ] || return 0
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
    [ "$(mebibytes "$at" 1 | head -c 64 | tr -d '\0')" != "$unfinished" ] || return 0
  done
  ! is_ext4 && [ "$(mebibytes 0 16 | sha256sum)" = \
    "080acf35a507ac9849cfcba47dc2ad83e01b75663a516279c8b9d243b719643e  -" ]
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
// before any service starts.
constexpr std::string_view mount_functions = R"sh(
stop_users() {
  [ ! -d /run/systemd/system ] || timeout 60 systemctl is-system-running --wait >/dev/null 2>&1
  for process in /proc/[0-9]*; do
    [ -e "$process/exe" ] || continue
    ls -l "$process/cwd" "$process/fd" 2>/dev/null | grep -qE " -> $directory(/|\$)" || continue
    ! grep -qs "CIERZO_RUN=${CIERZO_RUN:-none}" "$process/environ" || continue
    unit=$(sed -n 's|.*/system\.slice/\(.*/\)*\([^/]*\.service\).*|\2|p' "$process/cgroup" |
      head -n 1)
    [ -n "$unit" ] && ! grep -qs "/$unit" /proc/$$/cgroup &&
      echo "$unit" >>/run/cierzo/stopped-units && systemctl stop "$unit" ||
      volume_fails "$(cat "$process/comm") already uses $directory; start it from the role instead"
  done
}
# A file system that cannot grow still has its data, so the roles may start.
grow() {
  resize2fs "$@" >/dev/null 2>&1 ||
    echo "cierzo: resize2fs cannot grow the file system on $1" | tee /dev/kmsg
}
mount_volume() {
  locate "$@"
  read -r sectors <"/sys/block/${device##*/}/size"
  size=$((sectors / 2048 - 1))
  if ! is_mounted; then
    mkdir -p "$directory" || volume_fails "cannot create $directory"
    stop_users
    if is_new; then format; fi
    error=$(mount -t ext4 -o noatime "$device" "$directory" 2>&1) ||
      volume_fails "$device is not empty and cannot be mounted; repair it with e2fsck: $error"
  fi
  [ "$(od -An -tu4 -j1028 -N4 "$device")" -ge $((size * 256)) ] || grow "$device" "${size}M"
  echo "$directory" >>/run/cierzo/volumes.new
  [ -d /run/systemd/system ] && uuid=$(blkid -p -s UUID -o value "$device") || return 0
  options=noatime,nofail,x-systemd.before=local-fs.target,x-cierzo
  fstab="${fstab}UUID=$uuid $directory ext4 $options 0 2
"
}
: >/run/cierzo/volumes.new
)sh";

constexpr std::string_view mounted_part =
    R"sh(mv -f /run/cierzo/volumes.new /run/cierzo/volumes || exit 1
if [ -s /run/cierzo/stopped-units ]; then
  systemctl start --no-block $(cat /run/cierzo/stopped-units)
  rm /run/cierzo/stopped-units
fi
)sh";

// Also runs without volumes, because the guest would wait at each boot for one that was removed.
constexpr std::string_view fstab_part = R"sh(if [ -d /run/systemd/system ] &&
  [ "$(grep -s ,x-cierzo /etc/fstab)" != "$(printf %s "$fstab")" ]; then
  { grep -sv ,x-cierzo /etc/fstab; printf %s "$fstab"; } >/etc/fstab.cierzo && sync &&
    mv -f /etc/fstab.cierzo /etc/fstab && sync || exit 1
fi
)sh";

// Grows the ext4 file system of the first disk, if it fills the disk or is the root file system in
// a partition. cloud-init does the same for other file systems.
constexpr std::string_view grow_root_part = R"sh(while read -r source target kind rest; do
  case $kind:$source:$target in
    ext4:/dev/[sv]da:*) grow "$source" ;;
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

std::string mount_volumes_part(const GuestDisks& disks) {
  std::string text = "fstab=\n";
  if (!disks.grows_root && disks.volumes.empty()) return text.append(fstab_part);
  text += "PATH=$PATH:/usr/sbin:/sbin\n";
  text.append(locate_functions).append(format_functions).append(mount_functions);
  if (disks.grows_root) text += grow_root_part;
  text += for_each_volume("mount_volume", disks.volumes);
  return text.append(fstab_part).append(mounted_part);
}

std::string require_volumes_part(const Volumes& volumes) {
  if (volumes.empty()) return {};
  return std::string(locate_functions) + R"sh(require_volume() {
  locate "$@"
  is_mounted || volume_fails "not mounted at $3, so the role must not start"
}
)sh" + for_each_volume("require_volume", volumes);
}

}  // namespace cierzo
