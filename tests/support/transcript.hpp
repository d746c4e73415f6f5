// Scenario files: commands and their expected output.
//
//   # Why this matters.
//   run 5s
//   ----
//     1.0s node1 leads
//
// A block is comment lines, one or more command lines, "----", the expected lines, a blank line.
// The output of a block is that of its commands, one after the other; it has no blank lines. A
// block without "----" expects no output. CIERZO_REWRITE=1 replaces the expected lines by the
// actual output; review the diff.
#pragma once
#include <filesystem>
#include <functional>
#include <string>
#include <vector>

namespace cierzo::test {

struct Command {
  std::string text;                // The whole line.
  std::string keyword;             // The first word.
  std::vector<std::string> words;  // The other words, except options.

  // Returns the value of the option "name=value", or `otherwise` if it is absent.
  std::string option(const std::string& name, const std::string& otherwise = "") const;
  std::vector<std::pair<std::string, std::string>> options;
};

Command parse_command(const std::string& line);

// Runs a command and returns its output: zero or more complete lines.
using CommandHandler = std::function<std::string(const Command&)>;

// Runs the file's commands and compares block by block, with file and line in each failure.
void run_transcript(const std::filesystem::path& file, const CommandHandler& handler);

// Returns the sorted *.txt files below a source directory, such as "tests/election/scenarios".
std::vector<std::filesystem::path> transcripts_in(const std::string& directory);

// Converts a file name to a test name for INSTANTIATE_TEST_SUITE_P.
std::string transcript_name(const std::filesystem::path& file);

}  // namespace cierzo::test
