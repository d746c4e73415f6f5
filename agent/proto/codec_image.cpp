// Image contents and image transfers.
#include <cstdlib>

#include "agent/proto/codec_parts.hpp"

namespace cierzo::codec {
namespace {

constexpr std::uint64_t file_bytes_max = 1ULL << 50;  // Prevents overflow in sums.
constexpr int files_max = 3;                          // Disk, kernel and initrd.
constexpr const char* name_too_long = "image: name too long";
constexpr const char* digest_too_long = "image: digest too long";

wire::ImagePart put(ImagePart value) {
  switch (value) {
    case ImagePart::disk:
      return wire::IMAGE_DISK;
    case ImagePart::kernel:
      return wire::IMAGE_KERNEL;
    case ImagePart::initrd:
      return wire::IMAGE_INITRD;
  }
  std::abort();
}

ImagePart get(wire::ImagePart from, Checker& check) {
  return get_enum(from, put, ImagePart::initrd, check, "image: unknown part");
}

}  // namespace

wire::ImageContent put(const ImageContent& from) {
  wire::ImageContent to;
  for (const ImageFile& file : from.files) {
    wire::ImageFile& made = *to.add_files();
    made.set_part(put(file.part));
    made.set_bytes(file.bytes);
    made.set_sha256(file.sha256);
  }
  to.set_cmdline(from.cmdline);
  to.set_mode(from.mode);
  to.set_problem(from.problem);
  return to;
}

ImageContent get(const wire::ImageContent& from, Checker& check) {
  ImageContent to;
  check.require(from.files_size() <= files_max, "image: too many files");
  for (const wire::ImageFile& file : from.files()) {
    check.require(file.bytes() <= file_bytes_max, "image: an impossible size");
    to.files.push_back(
        {get(file.part(), check), file.bytes(), check.name(file.sha256(), digest_too_long)});
  }
  to.cmdline = from.cmdline();
  to.mode = from.mode();
  to.problem = from.problem();
  return to;
}

wire::CopyImage put(const CopyImage& from) {
  wire::CopyImage to;
  to.set_image(from.image);
  to.set_from(from.from.value);
  to.set_from_name(from.from_name);
  *to.mutable_content() = put(from.content);
  return to;
}

CopyImage get(const wire::CopyImage& from, Checker& check) {
  check.require(!from.image().empty() && from.has_content(), "copy: a part is missing");
  return {check.name(from.image(), name_too_long), get_host(from.from(), check, "copy: no host"),
          check.name(from.from_name(), "copy: name of a host too long"),
          get(from.content(), check)};
}

void put(const ImageRequest& from, wire::Envelope& envelope) {
  wire::ImageRequest& to = *envelope.mutable_image_request();
  to.set_image(from.image);
  to.set_digest(from.digest);
  to.set_offset(from.offset);
}

ImageRequest get(const wire::ImageRequest& from, Checker& check) {
  return {check.name(from.image(), name_too_long), check.name(from.digest(), digest_too_long),
          from.offset()};
}

void put(const ImageBytes& from, wire::Envelope& envelope) {
  wire::ImageBytes& to = *envelope.mutable_image_bytes();
  to.set_image(from.image);
  to.set_digest(from.digest);
  to.set_offset(from.offset);
  to.set_bytes(from.bytes);
  to.set_error(from.error);
}

ImageBytes get(const wire::ImageBytes& from, Checker& check) {
  check.require(from.bytes().size() <= image_bytes_max, "image: too many bytes at once");
  return {check.name(from.image(), name_too_long), check.name(from.digest(), digest_too_long),
          from.offset(), from.bytes(), from.error()};
}

}  // namespace cierzo::codec
