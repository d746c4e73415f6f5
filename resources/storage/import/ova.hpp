// Reads an OVA, which is a tar archive with an OVF descriptor and disks. Nothing in it is trusted:
// its members are only copied into files without a name, and each disk is checked like a download.
// The calls block and throw Refused.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "resources/domain_xml/import/ovf.hpp"
#include "resources/storage/import/importer.hpp"

namespace cierzo {

class OvaArchive {
 public:
  // Reads the descriptor and the checksums. `importer` stages them.
  OvaArchive(const std::string& path, const ImageImporter& importer);

  [[nodiscard]] const Appliance& appliance() const { return appliance_; }
  // Unpacks the disk in the file that the descriptor names, or in its chunks, and
  // compares its checksum.
  [[nodiscard]] CheckedDisk unpack(const std::string& file, const ImageImporter& importer) const;
  // Like unpack(), for a CD. Returns none if the archive lacks the file, or it is no ISO image.
  [[nodiscard]] std::optional<HashedFile> unpack_iso(const std::string& file,
                                                     const ImageImporter& importer) const;

 private:
  struct Checksum {
    std::string algorithm, value;
  };

  [[nodiscard]] std::string find_by_suffix(const std::string& suffix) const;
  [[nodiscard]] HashedFile extract(const std::string& file, const ImageImporter& importer,
                                   std::uint64_t bytes_max) const;
  [[nodiscard]] HashedFile extract_whole(const std::string& file,
                                         const ImageImporter& importer) const;
  [[nodiscard]] HashedFile join_chunks(const std::string& file, std::uint64_t bytes,
                                       const ImageImporter& importer) const;
  void compare_checksum(const std::string& file, const HashedFile& content,
                        const ImageImporter& importer) const;
  void require_checksum(const std::string& file) const;
  void read_checksums(const std::string& file, const std::string& text);

  UniqueFd archive_;
  std::string path_;                            // By which other programs open `archive_`.
  std::map<std::string, std::string> members_;  // As tar names them, by their plain names.
  std::map<std::string, Checksum> checksums_;   // By file. Empty if it has no .mf file.
  Appliance appliance_;
};

}  // namespace cierzo
