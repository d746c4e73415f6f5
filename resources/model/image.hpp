// What an image consists of, as hosts tell one another: its content, not where it lies. Pure.
#pragma once
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace cierzo {

// The kernel that boots an image directly, from the image's sidecar file `NAME.yaml`.
struct DirectKernel {
  std::string kernel, initrd, cmdline;
};

// An image as one host has it.
struct Image {
  std::string path, format;  // The format is "qcow2", or "raw" for anything else.
  std::optional<DirectKernel> kernel;
};

enum class ImagePart { disk, kernel, initrd };

struct ImageFile {
  ImagePart part = ImagePart::disk;
  std::uint64_t bytes = 0;
  std::string sha256;  // Of its content: what sha256sum prints.
  bool operator==(const ImageFile&) const = default;
};

struct ImageContent {
  // The disk; then, where a sidecar boots it directly, its kernel and initial RAM disk.
  std::vector<ImageFile> files;
  std::string cmdline;     // Of that kernel.
  std::uint32_t mode = 0;  // Who may read the disk's file: 0644.
  std::string problem;     // Why it cannot be copied to another host; empty: it can.
  bool operator==(const ImageContent&) const = default;
};

// Of all files, as one run of bytes: how they travel.
[[nodiscard]] std::uint64_t bytes_of(const ImageContent& content);

// Of all that a VM gets to see: where it is the same, the image is.
[[nodiscard]] std::string digest_of(const ImageContent& content);

[[nodiscard]] std::string format_bytes(std::uint64_t bytes);                  // "1.2 GiB"
[[nodiscard]] std::string progress(std::uint64_t done, std::uint64_t bytes);  // "45 % of 1.2 GiB"

}  // namespace cierzo
