// The views of the control socket as protobuf's messages and back, field by field: the inner half
// of codec_api, for codec*.cpp alone.
#pragma once

#include <string>
#include <string_view>

#include "agent/proto/cierzo.pb.h"
#include "agent/proto/views.hpp"

namespace cierzo::api {

// As JSON needs it: what is none becomes question marks.
[[nodiscard]] std::string utf8(std::string_view text);

// Into an empty message. Every text becomes valid UTF-8: a script in a guest may print anything.
void fill(const LeaderView& from, wire::LeaderView& to);
void fill(const HostRow& from, wire::HostRow& to);
void fill(const HostChange& from, wire::HostChange& to);
void fill(const DrainRequest& from, wire::DrainRequest& to);
void fill(const LeavingRow& from, wire::LeavingRow& to);
void fill(const DrainView& from, wire::DrainView& to);
void fill(const RebalanceRequest& from, wire::RebalanceRequest& to);
void fill(const MoveRow& from, wire::MoveRow& to);
void fill(const RebalanceView& from, wire::RebalanceView& to);
void fill(const MaintenanceRequest& from, wire::MaintenanceRequest& to);
void fill(const HandOverRequest& from, wire::HandOverRequest& to);
void fill(const BreakerRow& from, wire::BreakerRow& to);
void fill(const InstanceRow& from, wire::InstanceRow& to);
void fill(const ScaleRow& from, wire::ScaleRow& to);
void fill(const ScaleRequest& from, wire::ScaleRequest& to);
void fill(const ResetRequest& from, wire::ResetRequest& to);
void fill(const OutputRow& from, wire::OutputRow& to);
void fill(const OutputsView& from, wire::OutputsView& to);
void fill(const ImageRow& from, wire::ImageRow& to);
void fill(const ImagesView& from, wire::ImagesView& to);
void fill(const ResourceRow& from, wire::ResourceRow& to);
void fill(const StatusView& from, wire::StatusView& to);
void fill(const ActionRow& from, wire::ActionRow& to);
void fill(const BlockedRow& from, wire::BlockedRow& to);
void fill(const PlanView& from, wire::PlanView& to);
void fill(const ChangeRow& from, wire::ChangeRow& to);
void fill(const ApplyAnswer& from, wire::ApplyAnswer& to);
void fill(const ConfirmRequest& from, wire::ConfirmRequest& to);
void fill(const ConfirmView& from, wire::ConfirmView& to);
void fill(const RecoverRequest& from, wire::RecoverRequest& to);
void fill(const RecoverView& from, wire::RecoverView& to);
void fill(const EventRow& from, wire::EventRow& to);
void fill(const EventsView& from, wire::EventsView& to);
void fill(const RoleRow& from, wire::RoleRow& to);
void fill(const TypeRow& from, wire::TypeRow& to);
void fill(const TypesView& from, wire::TypesView& to);
void fill(const VersionView& from, wire::VersionView& to);
void fill(const ErrorView& from, wire::ErrorView& to);
void fill(const VersionsView& from, wire::VersionsView& to);
void fill(const HookView& from, wire::HookView& to);
void fill(const KeyView& from, wire::KeyView& to);
void fill(const ValidateView& from, wire::ValidateView& to);
void fill(const ApplyRequest& from, wire::ApplyRequest& to);
void fill(const HistoryView& from, wire::HistoryView& to);
void fill(const BackupView& from, wire::BackupView& to);

void fill(const FactRow& from, wire::FactRow& to);
void fill(const DescribeView& from, wire::DescribeView& to);
void fill(const ExecRequest& from, wire::ExecRequest& to);
void fill(const ExecView& from, wire::ExecView& to);
void fill(const ExecShown& from, wire::ExecShown& to);
void fill(const LogsRequest& from, wire::LogsRequest& to);
void fill(const LogPart& from, wire::LogPart& to);
void fill(const LogsView& from, wire::LogsView& to);
void fill(const ConsoleRequest& from, wire::ConsoleRequest& to);
void fill(const ConsoleView& from, wire::ConsoleView& to);

// Into an empty view.
void read(const wire::FactRow& from, FactRow& to);
void read(const wire::DescribeView& from, DescribeView& to);
void read(const wire::ExecRequest& from, ExecRequest& to);
void read(const wire::ExecView& from, ExecView& to);
void read(const wire::LogsRequest& from, LogsRequest& to);
void read(const wire::LogPart& from, LogPart& to);
void read(const wire::LogsView& from, LogsView& to);
void read(const wire::ConsoleRequest& from, ConsoleRequest& to);
void read(const wire::ConsoleView& from, ConsoleView& to);
void read(const wire::LeaderView& from, LeaderView& to);
void read(const wire::HostRow& from, HostRow& to);
void read(const wire::HostChange& from, HostChange& to);
void read(const wire::DrainRequest& from, DrainRequest& to);
void read(const wire::LeavingRow& from, LeavingRow& to);
void read(const wire::DrainView& from, DrainView& to);
void read(const wire::RebalanceRequest& from, RebalanceRequest& to);
void read(const wire::MoveRow& from, MoveRow& to);
void read(const wire::RebalanceView& from, RebalanceView& to);
void read(const wire::MaintenanceRequest& from, MaintenanceRequest& to);
void read(const wire::HandOverRequest& from, HandOverRequest& to);
void read(const wire::BreakerRow& from, BreakerRow& to);
void read(const wire::InstanceRow& from, InstanceRow& to);
void read(const wire::ScaleRow& from, ScaleRow& to);
void read(const wire::ScaleRequest& from, ScaleRequest& to);
void read(const wire::ResetRequest& from, ResetRequest& to);
void read(const wire::OutputRow& from, OutputRow& to);
void read(const wire::OutputsView& from, OutputsView& to);
void read(const wire::ImageRow& from, ImageRow& to);
void read(const wire::ImagesView& from, ImagesView& to);
void read(const wire::ResourceRow& from, ResourceRow& to);
void read(const wire::StatusView& from, StatusView& to);
void read(const wire::ActionRow& from, ActionRow& to);
void read(const wire::BlockedRow& from, BlockedRow& to);
void read(const wire::PlanView& from, PlanView& to);
void read(const wire::ChangeRow& from, ChangeRow& to);
void read(const wire::ApplyAnswer& from, ApplyAnswer& to);
void read(const wire::ConfirmRequest& from, ConfirmRequest& to);
void read(const wire::ConfirmView& from, ConfirmView& to);
void read(const wire::RecoverRequest& from, RecoverRequest& to);
void read(const wire::RecoverView& from, RecoverView& to);
void read(const wire::EventRow& from, EventRow& to);
void read(const wire::EventsView& from, EventsView& to);
void read(const wire::RoleRow& from, RoleRow& to);
void read(const wire::TypeRow& from, TypeRow& to);
void read(const wire::TypesView& from, TypesView& to);
void read(const wire::VersionView& from, VersionView& to);
void read(const wire::ErrorView& from, ErrorView& to);
// codec_views_disks.cpp
void fill(const DiskRow& from, wire::DiskRow& to);
void read(const wire::DiskRow& from, DiskRow& to);
void fill(const DisksView& from, wire::DisksView& to);
void read(const wire::DisksView& from, DisksView& to);
void fill(const DiskRequest& from, wire::DiskRequest& to);
void read(const wire::DiskRequest& from, DiskRequest& to);
// codec_join.cpp
void fill(const InviteRequest& from, wire::InviteRequest& to);
void fill(const InviteView& from, wire::InviteView& to);
void fill(const JoinRequest& from, wire::JoinRequest& to);
void fill(const TimingView& from, wire::TimingView& to);
void fill(const JoinView& from, wire::JoinView& to);
void fill(const TokenView& from, wire::TokenView& to);
void fill(const SetupView& from, wire::SetupView& to);
void read(const wire::InviteRequest& from, InviteRequest& to);
void read(const wire::InviteView& from, InviteView& to);
void read(const wire::JoinRequest& from, JoinRequest& to);
void read(const wire::TimingView& from, TimingView& to);
void read(const wire::JoinView& from, JoinView& to);
// `error` says why where a resource or a type is not a usable one.
void read(const wire::ApplyRequest& from, ApplyRequest& to, std::string& error);
void read(const wire::BackupView& from, BackupView& to, std::string& error);
void read(const wire::HistoryView& from, HistoryView& to);

}  // namespace cierzo::api
