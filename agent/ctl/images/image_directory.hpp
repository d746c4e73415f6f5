// Adds images to the image directory of the host on which agentctl runs. The cluster copies them
// from there. An image is never replaced, because disks hold only their differences from it.
#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "agent/ctl/wait.hpp"
#include "resources/storage/import/importer.hpp"

namespace cierzo::ctl {

// Prints the steps of a long command: a line for each, and its progress in place. Without a
// terminal the progress gets a line now and then.
class StepPrinter {
 public:
  explicit StepPrinter(const Context& context) : context_(context), lines_(context, {}) {}

  void print(const std::string& step, const std::string& progress = {});
  // Prints a line that does not begin a step.
  void print_line(const std::string& text) { lines_.print_line(text); }

 private:
  const Context& context_;
  Waiting lines_;
  std::string step_;
  Duration printed_at_{};
};

// The methods throw Refusal, or Refused if a file operation fails.
class ImageDirectory {
 public:
  // Fails if this user cannot write to the directory, or the host is a witness.
  ImageDirectory(const Context& context, ImageImporter::Observer observer);

  [[nodiscard]] const api::LocalHostView& host() const { return host_; }
  [[nodiscard]] const ImageImporter& importer() const { return importer_; }

  // Returns the image if some host has it, and it was made from `origin`, a digest of its source.
  // Returns none if the name is free, and fails if it is not.
  [[nodiscard]] std::optional<api::ImageView> find(const std::string& image,
                                                   const std::string& origin) const;
  // Installs the image unless the cluster has this very one, and waits until the leader lists it.
  [[nodiscard]] api::ImageView add(const std::string& image, const std::string& origin,
                                   const HashedFile& disk,
                                   const std::optional<DirectKernel>& kernel = {}) const;

 private:
  [[nodiscard]] api::ImageView claim(const std::string& image, const std::string& origin,
                                     const std::string& sha256) const;
  void await_listing(const std::string& image) const;

  const Context& context_;
  const api::LocalHostView host_;
  const ImageImporter importer_;
};

// Runs `work`, and turns the exceptions of file operations into a Refusal: "SUBJECT: what failed".
void report_file_errors(const std::string& subject, const std::function<void()>& work);

}  // namespace cierzo::ctl
