// The recipe of `agentctl image build`: a base image, and the steps that turn it into a new one.
// docs/guides/guest-images.md has the syntax. Pure.
#pragma once
#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "manifests/value.hpp"
#include "resources/common/ids.hpp"

namespace cierzo {

// The files of a recipe travel through the guest channel, which is slow.
inline constexpr std::size_t recipe_files_bytes_max = 64 * 1024 * 1024;

// The role of the build VM in its resource.
inline constexpr const char* build_role = "vm";

struct RecipeFile {
  enum class Kind { file, directory, symlink };
  Kind kind = Kind::file;
  std::string path{};
  std::uint32_t mode = 0644;
  std::string content{};  // For a symlink, its target.
};

struct RecipeStep {
  std::string label{};              // For progress and errors: "run apt-get update".
  std::string script{};             // Empty for a step that copies files.
  std::vector<RecipeFile> files{};  // With absolute paths in the guest, parents first.
  Duration timeout = std::chrono::minutes(30);
  manifests::Position at{};
};

struct Recipe {
  std::string image{}, base{};  // File names in the image directory.
  manifests::Value ip{};        // The address of the build VM; null if the recipe has none.
  manifests::Hash vm{};         // Attributes of the build VM, as in a manifest. Not validated yet.
  std::vector<RecipeStep> steps{};
};

// Reads a file that the recipe names, or a directory with all that it contains, parents first. The
// paths of the result are relative to `path`, so the first is empty. Returns none and sets `error`
// on failure.
using TreeReader = std::function<std::optional<std::vector<RecipeFile>>(const std::string& path,
                                                                        std::string& error)>;

struct RecipeRead {
  Recipe recipe;  // Valid only if no diagnostic is an error.
  std::vector<manifests::Diagnostic> diagnostics;
};

[[nodiscard]] RecipeRead read_recipe(std::string_view text, const std::string& file,
                                     const TreeReader& read_tree);

// Returns a digest of what the recipe puts into the image: its scripts and its files. Comments,
// names, timeouts and the build VM's address and size do not count.
[[nodiscard]] std::string steps_digest(const Recipe& recipe);

}  // namespace cierzo
