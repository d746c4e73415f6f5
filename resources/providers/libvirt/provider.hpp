// The class behind make_libvirt_provider(), for its two source files:
// resources/providers/libvirt/provider.cpp has domains and disks, and provider_guest.cpp has guests
// and consoles.
#pragma once
#include <chrono>
#include <utility>

#include "resources/guest/ssh/channel.hpp"
#include "resources/os/host_info.hpp"
#include "resources/providers/libvirt/agent_channel.hpp"
#include "resources/providers/libvirt/capacity.hpp"
#include "resources/providers/libvirt/connection.hpp"
#include "resources/providers/libvirt/console.hpp"
#include "resources/providers/libvirt/domains.hpp"
#include "resources/providers/libvirt/factory.hpp"
#include "resources/providers/libvirt/migration.hpp"
#include "resources/providers/libvirt/pending_incarnations.hpp"
#include "resources/storage/local/file_image_store.hpp"
#include "resources/storage/local/local_storage.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo::libvirt {

// True when the name can be the name of a file in one of our directories.
[[nodiscard]] inline bool is_file_name(const std::string& name) {
  return !name.empty() && name.front() != '.' && name.find('/') == std::string::npos &&
         name.find('\0') == std::string::npos && name.size() <= 200;
}

class LibvirtProvider : public Provider {
 public:
  explicit LibvirtProvider(LibvirtConfig config)
      : config_(std::move(config)),
        test_driver_(config_.uri.starts_with("test:") || config_.uri.starts_with("test+")),
        virtualization_(test_driver_                       ? "test"
                        : config_.virtualization == "auto" ? detect_virtualization()
                                                           : config_.virtualization),
        disks_(config_.images_folder, config_.state_folder),
        image_files_(disks_, config_.images_folder, config_.state_folder),
        storage_(disks_, {config_.images_folder, config_.shared_storage}),
        ssh_(config_.state_folder + "/ssh"),
        renewed_(config_.state_folder + "/renewed"),
        events_(std::make_shared<EventSink>()),
        room_(config_.capacity, test_driver_),
        processes_(config_.process_folder,
                   [events = events_](const std::string& domain, const Incarnation& incarnation) {
                     events->emit(DomainEvent::What::died, domain, incarnation);
                   }),
        link_(config_.uri, events_) {}
  LibvirtProvider(const LibvirtProvider&) = delete;
  LibvirtProvider& operator=(const LibvirtProvider&) = delete;
  ~LibvirtProvider() override {
    events_->close();
    domains_.drop_handles();
  }

  HostPoll survey() override;
  bool has_image(const std::string& path) override;
  ImageStore& image_store() override { return image_files_; }
  HostStorage& storage() override { return storage_; }
  Outcome create(const StartVm& start) override;
  Outcome find_process(const InstanceName& name, const Incarnation& incarnation,
                       HypervisorProcess& found) override;
  Outcome run(const InstanceName& name, const Incarnation& incarnation) override;
  Outcome renew(const InstanceName& name, const Resume& resume) override;
  Outcome set_guest_clock(const InstanceName& name) override;
  Outcome shutdown(const InstanceName& name, const Incarnation& incarnation) override;
  Outcome destroy(const InstanceName& name, const Incarnation& incarnation) override;
  Outcome reset(const InstanceName& name, const Incarnation& incarnation) override;
  Outcome remove_disk(const InstanceName& name, Disposal disposal,
                      const std::string& reason) override;
  Outcome restore_disk(const InstanceName& name, const RestoreDisk& restore) override;
  Outcome expect(const StartVm& like, std::uint64_t disk_bytes, std::string& there) override;
  Outcome disk_size(const InstanceName& name, std::uint64_t& bytes) override;
  Outcome migrate(const InstanceName& name, const Incarnation& copy, const MigrationWay& way,
                  const std::string& there) override;
  MigrationProgress migration(const InstanceName& name) override {
    return migrations_.progress(link_, name);
  }
  void abort_migration(const InstanceName& name) override;
  Outcome guest_answers(const InstanceName& name) override;
  Outcome guest_start(const InstanceName& name, const GuestCommand& command,
                      GuestHandle& handle) override;
  GuestProgress guest_progress(const InstanceName& name, const GuestHandle& handle) override;
  ConsoleText console_text(const InstanceName& name, std::optional<std::uint64_t> from) override;
  Outcome console_open(const InstanceName& name, bool take) override;
  Outcome console_talk(const InstanceName& name, const std::string& input,
                       std::string& output) override {
    return consoles_.talk(name, input, output);
  }
  void console_close(const InstanceName& name) override { consoles_.close(name); }
  void listen(std::function<void(DomainEvent)> listener) override {
    events_->listen(std::move(listener));
  }

 private:
  [[noreturn]] void refuse_last(const Connection& connection, const std::string& what) {
    const auto error = last_error();
    throw Refused{outcome_of(link_, connection, error, what)};
  }

  // Whatever has that name now.
  [[nodiscard]] std::optional<DomainFound> find(const Connection& connection,
                                                const InstanceName& name);
  // Ours with that incarnation, or Refused.
  [[nodiscard]] DomainFound must_find(const Connection& connection, const InstanceName& name,
                                      const Incarnation& incarnation);
  // Ours, or none: for what is asked many times a minute.
  [[nodiscard]] std::optional<DomainFound> find_guest(const Connection& connection,
                                                      const InstanceName& name);
  void require_no_domain(const InstanceName& name);
  void resume_cpus(const Connection& connection, const DomainFound& domain);
  [[nodiscard]] std::string xml_of(const StartVm& start, const Image& image);
  [[nodiscard]] bool name_is_dying(const DomainFound& domain);
  void wait_for_name(const Connection& connection, const InstanceName& name,
                     std::chrono::steady_clock::time_point until);
  void create_domain(const Connection& connection, const StartVm& start, const std::string& xml,
                     std::chrono::steady_clock::time_point until);

  const LibvirtConfig config_;
  const bool test_driver_;  // libvirt's own, whose host and domains are invented.
  const std::string virtualization_;
  const Disks disks_;
  FileImageStore image_files_;
  LocalStorage storage_;
  SshChannel ssh_;
  const PendingIncarnations renewed_;
  Consoles consoles_;
  const std::shared_ptr<EventSink> events_;
  HostMemory room_;
  DomainList domains_;
  ProcessWatch processes_;
  Migrations migrations_;
  Link link_;  // Last: it ends first, and nothing calls back into what is gone.
};

}  // namespace cierzo::libvirt
