// Copies an image to a host that lacks it, from a host that has it. An ISO image of `cdrom` counts
// like that of the root disk. A copy is made when
//
//   no host that has the image can take an instance -> to a host that could
//   a new local disk would unbalance a role         -> to a host with fewer of its instances
//   new single VMs would pile up on its holders     -> to a host with more free memory
//   a running instance is updated to another image  -> to the host where it runs
//   the host of a disk or of a replica lacks it     -> to that host
//   only one host has a running instance's image    -> to a second host, to survive a host loss
//   no host that has it could take a VM over        -> see failover_images.hpp
//
// The command only begins the transfer. The receiving host reports its progress and its failure, so
// a new leader can continue it and no command lasts for an hour.
#pragma once
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/reconciler/context.hpp"

namespace cierzo::reconciler {

// True when a transfer of the image to the host has failed, or its command has.
[[nodiscard]] bool has_transfer_failed(const Context& ctx, const Subject& s,
                                       const std::string& image, const HostView& to);

// Begins image transfers and limits their number per host. An object lasts for one plan.
class ImageDistribution {
 public:
  // Why a transfer cannot begin now.
  struct Delay {
    bool waiting = false;    // True if the cause ends by itself, as when the transfer is running.
    std::string why;         // The explanation. It is empty if no online host has the image.
    bool no_source = false;  // True if no host can send the image.
  };

  explicit ImageDistribution(Context& ctx) : ctx_(ctx) {}

  // True when an online host can send the image.
  bool has_source(const std::string& image) { return !sources(image).hosts.empty(); }
  // Returns the bytes of an image that has a source.
  std::uint64_t size_of(const std::string& image) {
    return bytes_of(sources(image).hosts.front()->contents.at(image));
  }
  // True when no host receives an image.
  bool is_idle() { return transfers().receiving.empty(); }
  // Returns why the transfer of the image to that host cannot begin now, or nothing if it can. It
  // requeues if the transfer is backing off.
  std::optional<Delay> check_transfer(const std::string& image, const HostView& to);
  // Begins the transfer of one of the instance's images. check_transfer() must have allowed it.
  Decision transfer(const Subject& s, const std::string& image, const HostView& to,
                    std::string reason);

  // For an instance that no host can take: sends its image to a host that lacks only that, and
  // takes the instance's capacity there once the transfer has begun. `unplaced` is why the
  // placement failed. Passes if there is no such host.
  Decision fetch_for_start(const Subject& s, const PlacementRequest& request,
                           const Reason& unplaced);
  // Sends the image to a better host than `chosen`, and makes the instance wait for it. This
  // applies to an instance without a disk whose data will bind it to its first host, and to one
  // that has never run, unless autoscaling has added it. A host is better if it has fewer instances
  // of the role, or if it has more free memory and another resource already uses the image on
  // `chosen`. Passes once that transfer has failed.
  Decision fetch_for_balance(const Subject& s, const PlacementRequest& request,
                             const HostView& chosen);
  // Sends the image to the host of the instance's disk or replica, if the VM needs nothing else to
  // start there.
  Decision fetch_for_disk(const Subject& s, const HostView& to);
  // Sends the image to a host that could take an evacuated instance, and notes that in `leaving`.
  Decision fetch_for_evacuation(const Subject& s, const PlacementRequest& request,
                                Leaving& leaving);
  // Sends an image that only one host has to a second host, and a new image to the replica's host.
  Decision ensure_second_copy(const Subject& s);
  // Sends an image back to the host of a running VM that has lost it. The host accepts only the
  // content that the VM's disk is based on.
  Decision restore_lost_image(const Subject& s);

 private:
  Decision ensure_second_copy(const Subject& s, const std::string& image);

  // The transfers in progress, including those of commands in flight and of this plan.
  struct Transfers {
    std::map<HostId, int> sending;            // The number of images that each host sends.
    std::map<HostId, std::string> receiving;  // The image that each host receives.
  };
  struct Sources {
    std::vector<const HostView*> hosts;
    std::string problem;  // Why there is no source, although a host has the image.
    // True if an online host has the image, but has not reported its content yet.
    bool unread = false;
  };

  Transfers& transfers();
  const Sources& sources(const std::string& image);
  const HostView& least_busy_source(const Sources& from);
  bool is_receiving(HostId host, const std::string& image);

  Context& ctx_;
  std::optional<Transfers> transfers_;
  std::map<std::string, Sources> sources_;
  std::set<std::string> replicated_;  // The images that are known to be on enough hosts.
};

}  // namespace cierzo::reconciler
