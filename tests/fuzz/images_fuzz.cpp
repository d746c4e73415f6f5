// Fuzzes the readers of an image's header. No qcow2 image with a data file passes for a disk.
#include <cstdint>
#include <cstdlib>

#include "resources/storage/image_format.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace cierzo;
  const std::string_view header(reinterpret_cast<const char*>(data), size);
  const ImageFormat format = detect_image_format(header);
  (void)format_problem(format, "/images/a.img");
  const auto links = read_qcow2_links(header);
  if (format.name == "qcow2" && (!links || links->has_data_file)) std::abort();
  if (links && !links->has_backing_file && !links->backing_file.empty()) std::abort();
  return 0;
}
