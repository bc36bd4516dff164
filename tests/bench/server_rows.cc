// Rows that run the benchmarks of servers: dbench (a file server's load) and PostgreSQL's pgbench.
// A row exists only if its program is installed.
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <stdexcept>
#include <string>
#include <vector>

#include "tests/bench/posix_util.h"
#include "tests/bench/workload.h"

namespace kvfs::bench {
namespace {

constexpr char kPostgresPrograms[] = "/usr/lib/postgresql/15/bin";

double NumberAfter(const std::string& label, const std::string& output) {
  const size_t at = output.rfind(label);
  if (at == std::string::npos) {
    throw std::runtime_error("no '" + label + "' in:\n" + output);
  }
  return std::stod(output.substr(at + label.size()));
}

std::string Seconds(const Workload& w) { return std::to_string(w.Scaled(20, 5)); }

double Dbench(Workload& w) {
  const std::string directory = w.Path("dbench");
  Check(mkdir(directory.c_str(), 0755), "mkdir dbench");
  return NumberAfter("Throughput ",
                     CaptureShell("dbench -D " + Quote(directory) + " -t " + Seconds(w) + " 4"));
}

// The server listens only on a socket in its data directory.
double Pgbench(Workload& w) {
  const std::string data = Quote(w.Path("pg"));
  std::string script = std::string("set -e; cd /; PATH=") + kPostgresPrograms + ":$PATH\n";
  script += "export PGDATA=" + data + " PGHOST=" + data + " PGDATABASE=postgres\n";
  script += "initdb --no-sync\n";
  script += "trap 'pg_ctl stop -m immediate' EXIT\n";
  script += "pg_ctl start -l \"$PGDATA/log\" -o \"-h '' -k '$PGDATA'\"\n";
  script += "pgbench -i -q -s " + std::to_string(w.Scaled(10)) + "\n";
  script += "pgbench -c 4 -T " + Seconds(w) + "\n";
  // PostgreSQL refuses to run as root, and must own its files. Root takes another name in a user
  // namespace, because passthrough_ll would give a real second user's files to root.
  const std::string as_user = geteuid() == 0 ? "unshare --map-user=postgres " : "";
  return NumberAfter("tps = ", CaptureShell(as_user + "sh -c " + Quote(script) + " 2>&1"));
}

}  // namespace

std::vector<Row> ServerRows() {
  std::vector<Row> rows;
  if (std::filesystem::exists("/usr/bin/dbench")) {
    rows.push_back({"dbench", "`dbench`, 4 clients", "MB/s", false, nullptr, Dbench, true});
  }
  if (std::filesystem::exists(std::string(kPostgresPrograms) + "/initdb")) {
    rows.push_back({"pgbench", "`pgbench`, 4 clients", "ops/s", false, nullptr, Pgbench, true});
  }
  return rows;
}

}  // namespace kvfs::bench
