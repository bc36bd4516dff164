#include "tools/kvfs_machine_commands.h"

#include "tools/admin/commands/monitoring/events_command.h"
#include "tools/admin/commands/monitoring/status_command.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/terminal.h"
#include "tools/mount/remove_everywhere.h"
#include "tools/mount/tunnel_key_options.h"
#include "tools/mount_daemon/tunnel.h"
#include "tools/remove_options.h"

namespace kvfs::tools {
namespace {

constexpr char kPathHelp[] = "Any path on the mount (default: the current or the only kvfs mount)";

constexpr char kRemoveFooter[] = R"(Examples:
  kvfs remove laptop
  kvfs remove --force --all laptop   # it was stolen
  kvfs remove --undo laptop

Any one machine can remove another. Nothing that is written on a machine which
has heard of the removal reaches the removed one. It keeps what it has.

The command also finds the machine in your other mounted folders, under any
name. On a terminal it asks whether to remove it there; otherwise it names
them. A member that only has the same name is never removed.

Exit codes: 0 success, 1 failure, 2 it failed for another folder.)";

constexpr char kTunnelFooter[] = R"(Examples:
  kvfs tunnel me@vps.example.org
  kvfs tunnel --key-options
  kvfs tunnel off

Machines that cannot connect to each other meet at the server. Run the command
on each of them. The server needs only an account with TCP forwarding, and
cannot read the data. ssh must log in without a question, so with a key that
has no passphrase. The tunnel is remembered, and a nearer path is preferred.

Exit codes: 0 success, 1 failure.)";

constexpr char kEventsFooter[] =
    R"(The command prints a line for each open conflict, problem and machine that is
online, and then one for each change. It runs until it is interrupted or the
filesystem is unmounted, and costs nothing while the mount is idle.)";

constexpr char kUiFooter[] =
    R"(The page shows all of your folders, beginning with MOUNTPOINT. The command
prints its address, and serves it until Ctrl-C. The address holds a secret
that gives access to your files, so treat it like a password.)";

}  // namespace

MachineCommands::MachineCommands(CLI::App* app) {
  CLI::App* const machines =
      app->add_subcommand("machines", "List your machines, and what each one lacks");
  actions_[machines] = [this] { return MachinesCommand(flags_); };

  CLI::App* const remove = app->add_subcommand("remove", "Lock out a lost or stolen machine");
  AddRemoveOptions(remove->footer(kRemoveFooter), &remove_);
  remove->add_flag("--all", removes_everywhere_, "Also from your other mounted folders")
      ->excludes("--undo");
  actions_[remove] = [this] { return RemoveEverywhere(flags_, remove_, removes_everywhere_); };

  CLI::App* const tunnel =
      app->add_subcommand("tunnel", "Meet the other machines at an SSH server");
  CLI::Option* const server =
      tunnel->footer(kTunnelFooter)
          ->add_option("SERVER", server_, "A destination as for ssh, USER@HOST:PORT, or off");
  tunnel
      ->add_flag("--key-options", prints_key_options_,
                 "Only print options for authorized_keys that limit this machine's SSH key to the "
                 "tunnels of your mounted folders")
      ->excludes(server);
  actions_[tunnel] = [this]() -> Result<int> {
    if (prints_key_options_) {
      KVFS_ASSIGN_OR_RETURN(const std::string options, TunnelKeyOptions());
      PrintLine(options);
      return kExitOk;
    }
    KVFS_RETURN_IF_ERROR(TunnelCommand(server_, flags_.store));
    return kExitOk;
  };

  CLI::App* const events = app->add_subcommand("events", "Follow conflicts, problems and machines");
  actions_[events->footer(kEventsFooter)] = [this] { return EventsCommand(flags_); };

  CLI::App* const ui = app->add_subcommand("ui", "Show the mount in a web browser");
  ui->add_option("--port", ui_.port, "Port on 127.0.0.1 (default: a free one)")->type_name("PORT");
  ui->add_flag("--no-browser", ui_.only_serves, "Do not start a browser");
  actions_[ui->footer(kUiFooter)] = [this] { return UiCommand(flags_, ui_); };

  for (CLI::App* const command : {machines, remove, tunnel, events, ui}) {
    command->add_option("MOUNTPOINT", flags_.store, kPathHelp);
  }
  for (CLI::App* const command : {machines, remove, events}) {
    command->add_flag("--json", flags_.json, "Print JSON (see doc/reference/json.md)");
  }
}

}  // namespace kvfs::tools
