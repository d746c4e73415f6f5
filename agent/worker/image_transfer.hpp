// Images on their way between hosts, both ends of it. Main loop only.
//
//   CopyImage -> begin() -> ImageRequest -> that host -> ImageBytes -> on disk -> the next request
//
// The host that lacks an image asks for it bit by bit, and for the next bit when the last is on its
// disk. So at most one is under way, however slow the network or a disk is, and one that got lost
// is asked for again. The host that has it spreads over time what it sends: all that others copy
// from it takes a part of its network that leaves room for heartbeats.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "agent/proto/messages.hpp"
#include "agent/proto/peer_sender.hpp"
#include "agent/runtime/lifetime.hpp"
#include "agent/runtime/log_sink.hpp"
#include "agent/worker/report_trigger.hpp"
#include "resources/common/executor.hpp"
#include "resources/model/cluster_state.hpp"
#include "resources/storage/image_store.hpp"

namespace cierzo {

class ImageCopier {
 public:
  // Of what a host sends to all others together: 200 Mbit/s.
  static constexpr std::uint64_t bytes_per_second = 24 * 1024 * 1024;
  static constexpr Duration ask_again = std::chrono::seconds(2);
  // Without a byte. Then the leader may name another host; what has come is kept for a while.
  static constexpr Duration silence_timeout = std::chrono::seconds(10);
  static constexpr Duration kept_for = std::chrono::hours(1);

  ImageCopier(Executor& executor, ImageStore& folder, PeerSender& peers, ReportTrigger& trigger,
              LogSink& log);
  ImageCopier(const ImageCopier&) = delete;
  ImageCopier& operator=(const ImageCopier&) = delete;

  // Reads images whose content is not known yet, a little at a time, until all are.
  void learn();
  // Clears away what has come of copies that nobody has gone on with. To be called now and then.
  void tidy();

  // ---- The host that lacks the image

  // Refused while another one is on its way here. Success where this one is.
  [[nodiscard]] Outcome begin(const CopyImage& copy);
  void received(HostId from, ImageBytes part);
  [[nodiscard]] std::vector<ImageCopy> copies() const;  // By image; times are ages.

  // ---- The host that has it

  void asked(HostId by, const ImageRequest& request);

 private:
  struct Copy {
    CopyImage order;
    std::string digest;
    std::uint64_t bytes = 0, done = 0, told = 0;
    Time began{}, heard{}, told_at{};
    bool writing = false;  // What comes now was asked for twice.
  };

  void learn_on();
  void ask();
  void write(std::string bytes);
  void arrived();
  void fail(const std::string& why);
  // Calls on the thread for images; `then` only while this copier lives.
  template <class Result>
  void call(const char* strand, std::function<Result()> work,
            std::function<void(std::optional<Result>)> then);

  Executor& executor_;
  ImageStore& folder_;
  PeerSender& peers_;
  ReportTrigger& trigger_;
  LogSink& log_;
  bool learning_ = false, learned_ = false;
  std::optional<Copy> copy_;
  std::uint64_t turns_ = 0;                // Of asking: an older timer means nothing.
  std::map<std::string, ImageCopy> past_;  // By image: failed, or come and not polled yet.
  int reading_ = 0;                        // For others, until it is sent.
  Time sent_until_{};                      // When what is sent by now has had its time.
  Lifetime lifetime_;
};

}  // namespace cierzo
