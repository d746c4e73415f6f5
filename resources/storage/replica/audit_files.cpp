#include "resources/storage/replica/audit_files.hpp"

#include <algorithm>
#include <fstream>
#include <iomanip>
#include <sstream>
#include <tuple>

#include "resources/common/digest.hpp"
#include "resources/os/files.hpp"
#include "resources/storage/disk_lineage.hpp"
#include "resources/storage/nbd/digests.hpp"

namespace cierzo {
namespace {

constexpr const char *audit_infix = ".resync-", *audit_file = "/audit";
constexpr std::size_t audits_per_instance_max = 8;  // A guest can cause differences on purpose.
constexpr std::size_t audited_blocks_without_space = 16;

std::string audit_directory(const AuditFiles& files, std::uint64_t id) {
  return files.root + "/" + files.instance.value + audit_infix + std::to_string(id);
}

Paths list_audits(const AuditFiles& files) {
  Paths found = try_list_directory(files.root);
  std::erase_if(found, [&](const std::filesystem::path& path) {
    return !path.filename().string().starts_with(files.instance.value + audit_infix);
  });
  return found;
}

// The first line. The checksum covers the rest, because the drive is known to change data.
struct AuditHeader {
  ResyncFindings found{};
  std::string checksum{};
};

AuditHeader read_audit_header(const AuditFiles& files, const std::string& directory) {
  std::ifstream in(directory + audit_file);
  AuditHeader header;
  ResyncFindings& found = header.found;
  std::string disk_id;
  in >> std::quoted(disk_id) >> found.id >> found.saved_blocks >> found.suspect_blocks >>
      found.agreed_blocks >> found.is_partial >> found.is_outdated >> header.checksum;
  return in && lineage_of(disk_id) == lineage_of(files.disk_id) ? header : AuditHeader{};
}

// Deletes the least useful of the other audits. The oldest open ones stay, because a later one may
// compare copies that both have the damage. An audit without suspect blocks displaces no open one,
// and exceeds the limit by one instead.
void make_space_for_audit(const AuditFiles& files, const std::string& directory, bool is_suspect,
                          std::uint64_t first_open) {
  Paths others = list_audits(files);
  std::erase(others, std::filesystem::path(directory));
  const auto usefulness = [&](const std::filesystem::path& path) {
    const ResyncFindings found = read_audit_header(files, path).found;
    const bool is_open = found.suspect_blocks > 0 && first_open != 0 && found.id >= first_open;
    return std::tuple(is_open, found.suspect_blocks > 0,
                      is_open ? UINT64_MAX - found.id : found.id);
  };
  while (others.size() >= audits_per_instance_max) {
    const auto least = std::ranges::min_element(others, {}, usefulness);
    const bool is_open = std::get<0>(usefulness(*least));
    if (is_open && !is_suspect && others.size() == audits_per_instance_max) return;
    remove_tree(*least);
    others.erase(least);
  }
}

}  // namespace

std::optional<ResyncAudit> AuditFiles::load(std::uint64_t id) const {
  const std::string directory = audit_directory(*this, id);
  const AuditHeader header = read_audit_header(*this, directory);
  std::string body = file_text(directory + audit_file);
  body.erase(0, body.find('\n') + 1);
  if (sha256(body) != header.checksum) return std::nullopt;
  std::istringstream in(std::move(body));
  ResyncAudit audit{.is_partial = header.found.is_partial};
  std::string kind;
  for (SavedBlock saved; in >> kind >> saved.reference >> std::quoted(saved.block.volume);) {
    if (kind == "compared") {
      audit.compared.emplace(saved.reference, saved.block.volume);
      continue;
    }
    int verdict = 0;
    (in >> saved.block.offset >> saved.block.length >> verdict >> saved.is_agreed).ignore();
    saved.verdict = static_cast<SavedBlock::Verdict>(verdict);
    for (std::string* data : {&saved.own, &saved.other}) {
      data->resize(saved.block.length);
      in.read(data->data(), std::ssize(*data));
    }
    audit.blocks.push_back(saved);
  }
  return audit;
}

void AuditFiles::store(std::uint64_t id, ResyncAudit audit, std::uint64_t first_open) const {
  const std::string directory = audit_directory(*this, id);
  make_private_directory(root);
  make_space_for_audit(*this, directory, audit.findings(id).suspect_blocks > 0, first_open);
  if (!guarded([&] { require_free_space(root, 2 * block_bytes * audit.blocks.size()); }).ok()) {
    const std::size_t stored = read_audit_header(*this, directory).found.saved_blocks;
    audit.limit(std::max(stored, audited_blocks_without_space));
  }
  std::ostringstream body, header;
  for (const auto& [reference, volume] : audit.compared)
    body << "compared " << reference << ' ' << std::quoted(volume) << '\n';
  for (const SavedBlock& saved : audit.blocks) {
    body << "block " << saved.reference << ' ' << std::quoted(saved.block.volume) << ' '
         << saved.block.offset << ' ' << saved.block.length << ' '
         << static_cast<int>(saved.verdict) << ' ' << saved.is_agreed << '\n'
         << saved.own << saved.other << '\n';
  }
  const ResyncFindings found = audit.findings(id);
  header << std::quoted(disk_id) << ' ' << found.id << ' ' << found.saved_blocks << ' '
         << found.suspect_blocks << ' ' << found.agreed_blocks << ' ' << found.is_partial << ' '
         << found.is_outdated << ' ' << sha256(body.view()) << '\n';
  make_private_directory(directory);
  write_whole_file(directory + audit_file, header.str().append(body.view()));
  sync_directory(root);
  sync_directory(std::filesystem::path(root).parent_path());
}

ResyncFindings AuditFiles::newest() const {
  ResyncFindings last;
  for (const std::filesystem::path& path : list_audits(*this)) {
    if (const ResyncFindings found = read_audit_header(*this, path).found; found.id > last.id)
      last = found;
  }
  return last;
}

}  // namespace cierzo
