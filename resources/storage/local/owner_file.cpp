#include "resources/storage/local/owner_file.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string_view>
#include <utility>

#include "resources/os/files.hpp"

namespace cierzo {
namespace {

// The stored format: flag lines, and keys that a value follows. Unknown lines are ignored.
constexpr std::pair<std::string_view, bool DiskOwner::*> flag_lines[] = {
    {"sized", &DiskOwner::sized},
    {"only volumes", &DiskOwner::volumes_only},
    {"in place of another one", &DiskOwner::fresh},
    {"switched", &DiskOwner::switched},
    {"spare", &DiskOwner::spare},
    {"rolling back", &DiskOwner::is_rolling_back},
    {"outdated replica", &DiskOwner::outdated_replica},
    {"stateful", &DiskOwner::stateful},
    {"superseded by another image", &DiskOwner::image_changed}};
constexpr std::string_view sample_key = "image ";  // The sample, a space, and the path.
constexpr std::string_view id_key = "id ", declared_key = "declared image ", volume_key = "volume ",
                           used_key = "last used by ", made_key = "made for ",
                           retained_key = "retained at ", reason_key = "reason ",
                           rolled_back_key = "rolled back by ", thin_key = "thin ";

// "3 1 17": term, its owner, sequence.
std::string print_incarnation(const Incarnation& incarnation) {
  return std::to_string(incarnation.term.counter) + " " +
         std::to_string(incarnation.term.owner.value) + " " + std::to_string(incarnation.sequence);
}

Incarnation read_incarnation(const std::string& text) {
  std::istringstream in(text);
  Incarnation incarnation;
  in >> incarnation.term.counter >> incarnation.term.owner.value >> incarnation.sequence;
  return in ? incarnation : Incarnation{};
}

void read_line(const std::string& line, DiskOwner& owner) {
  std::string value;
  const auto has = [&](std::string_view key) {
    if (line.starts_with(key)) value = line.substr(key.size());
    return line.starts_with(key);
  };
  if (has(id_key)) owner.id = value;
  if (has(declared_key)) owner.image = value;
  if (has(sample_key)) {
    std::istringstream in(value);
    std::string sample, path;
    if (in >> sample && std::getline(in >> std::ws, path)) owner.samples[path] = sample;
  }
  if (has(used_key) || has(made_key)) owner.last = read_incarnation(value);
  if (has(made_key)) owner.unused = true;
  if (has(retained_key)) std::istringstream(value) >> owner.retained_at;
  if (has(reason_key)) owner.reason = value;
  if (has(rolled_back_key)) owner.rolled_back = value;
  if (has(volume_key)) owner.volumes.insert(value);
  if (has(thin_key)) owner.thin.insert(value);
  for (const auto& [flag, member] : flag_lines) {
    if (line == flag) owner.*member = true;
  }
}

}  // namespace

DiskOwner read_owner(const std::string& path) {
  DiskOwner owner;
  std::ifstream in(path);
  std::error_code error;
  if (!in && !std::filesystem::exists(path, error) && !error) return owner;
  for (std::string line; std::getline(in, line);) read_line(line, owner);
  if (!in.eof()) refuse("cannot read " + path);
  return owner;
}

void write_owner(const std::string& path, const InstanceName& instance, const DiskOwner& owner) {
  std::ostringstream text;
  text << "the disk of " << instance.value << ", made by cierzo\n" << id_key << owner.id << "\n";
  if (!owner.image.empty()) text << declared_key << owner.image << "\n";
  for (const auto& [image, sample] : owner.samples) {
    text << sample_key << sample << " " << image << "\n";
  }
  if (owner.last != Incarnation{}) {
    text << (owner.unused ? made_key : used_key) << print_incarnation(owner.last) << "\n";
  }
  for (const std::string& volume : owner.volumes) text << volume_key << volume << "\n";
  for (const std::string& volume : owner.thin) text << thin_key << volume << "\n";
  if (!owner.rolled_back.empty()) text << rolled_back_key << owner.rolled_back << "\n";
  for (const auto& [flag, member] : flag_lines) {
    if (owner.*member) text << flag << "\n";
  }
  if (owner.retained_at != 0) {
    std::string reason = owner.reason;
    std::replace(reason.begin(), reason.end(), '\n', ' ');
    text << retained_key << owner.retained_at << "\n" << reason_key << reason << "\n";
  }
  write_whole_file(path, text.str());
}

std::vector<std::string> list_unowned_disks(const std::string& directory) {
  constexpr std::size_t listed_max = 3;
  std::vector<std::string> found;
  for (const std::filesystem::path& file : try_list_directory(directory)) {
    const std::string name = file.filename(), kind = file.extension();
    if (name.starts_with('.') || (kind != ".qcow2" && kind != ".raw" && kind != ".img")) continue;
    // An external snapshot begins with the name of its disk. A removal deletes the owner file last.
    // A standby's disk is here until its VM has opened it.
    const std::string instance = name.substr(0, name.find('.'));
    (void)guarded([&] {  // An owner file that cannot be examined is not missing.
      if (!path_exists(directory + "/" + instance + ".owner") &&
          !path_exists(directory + "/standbys/" + instance) && path_exists(file))
        found.push_back(file);
    });
  }
  std::ranges::sort(found);
  found.resize(std::min(found.size(), listed_max));
  return found;
}

}  // namespace cierzo
