#include "kvcore/ops/metrics.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdio>

namespace kvfs::ops {
namespace {

std::string NumberText(double value) {
  if (value == std::floor(value) && std::abs(value) < 9e15) {
    return std::to_string(static_cast<int64_t>(value));
  }
  std::array<char, 32> text{};
  std::snprintf(text.data(), text.size(), "%.9g", value);
  return text.data();
}

void AppendEscaped(std::string_view value, bool quotes, std::string* out) {
  for (const char c : value) {
    if (c == '\\' || (quotes && c == '"')) {
      *out += '\\';
    }
    if (c == '\n') {
      *out += "\\n";
    } else {
      *out += c;
    }
  }
}

std::string LabelsText(const admin::MetricSample& sample, const std::string& bound = "") {
  std::string out;
  const auto add = [&](std::string_view name, std::string_view value) {
    out += out.empty() ? "{" : ",";
    out += name;
    out += "=\"";
    AppendEscaped(value, true, &out);
    out += '"';
  };
  for (const admin::MetricLabel& label : sample.labels()) {
    add(label.name(), label.value());
  }
  if (!bound.empty()) {
    add("le", bound);
  }
  return out.empty() ? out : out + "}";
}

void AppendHistogram(const std::string& name, const admin::MetricSample& sample, std::string* out) {
  uint64_t count = 0;
  const int last = sample.counts_size() - 1;
  for (int i = 0; i <= last; ++i) {
    count += sample.counts(i);
    const double bound = static_cast<double>(Latencies::BoundMicros(static_cast<size_t>(i))) / 1e6;
    *out += name + "_bucket" + LabelsText(sample, i == last ? "+Inf" : NumberText(bound)) + " " +
            std::to_string(count) + "\n";
  }
  *out += name + "_sum" + LabelsText(sample) + " " + NumberText(sample.sum_seconds()) + "\n";
  *out += name + "_count" + LabelsText(sample) + " " + std::to_string(count) + "\n";
}

}  // namespace

admin::MetricSample* MetricList::Add(admin::Metric::Kind kind, const char* name, const char* help,
                                     const Labels& labels) {
  auto& metrics = *out_->mutable_metrics();
  const auto known = std::find_if(metrics.rbegin(), metrics.rend(),
                                  [name](const admin::Metric& one) { return one.name() == name; });
  admin::Metric* metric = known == metrics.rend() ? nullptr : &*known;
  if (metric == nullptr) {
    metric = out_->add_metrics();
    metric->set_name(name);
    metric->set_help(help);
    metric->set_kind(kind);
  }
  admin::MetricSample* const sample = metric->add_samples();
  for (const auto& [label, value] : labels) {
    admin::MetricLabel* const one = sample->add_labels();
    one->set_name(label);
    one->set_value(value);
  }
  return sample;
}

void MetricList::Histogram(const char* name, const char* help, const Latencies& latencies,
                           const Labels& labels) {
  admin::MetricSample* const sample = Add(admin::Metric::HISTOGRAM, name, help, labels);
  for (const uint64_t count : latencies.counts) {
    sample->add_counts(count);
  }
  sample->set_sum_seconds(static_cast<double>(latencies.sum_micros) / 1e6);
}

std::string PrometheusText(const admin::MetricsResponse& metrics) {
  std::string out;
  for (const admin::Metric& metric : metrics.metrics()) {
    out += "# HELP " + metric.name() + " ";
    AppendEscaped(metric.help(), false, &out);
    out += "\n# TYPE " + metric.name() +
           (metric.kind() == admin::Metric::COUNTER ? " counter\n"
            : metric.kind() == admin::Metric::GAUGE ? " gauge\n"
                                                    : " histogram\n");
    for (const admin::MetricSample& sample : metric.samples()) {
      if (metric.kind() == admin::Metric::HISTOGRAM) {
        AppendHistogram(metric.name(), sample, &out);
      } else {
        out += metric.name() + LabelsText(sample) + " " + NumberText(sample.value()) + "\n";
      }
    }
  }
  return out;
}

uint64_t PercentileMicros(const std::vector<uint64_t>& counts, double percent) {
  uint64_t all = 0;
  for (const uint64_t count : counts) {
    all += count;
  }
  const double wanted = static_cast<double>(all) * percent / 100;
  uint64_t below = 0;
  for (size_t i = 0; i < counts.size() && all > 0; ++i) {
    below += counts[i];
    if (static_cast<double>(below) >= wanted) {
      return Latencies::BoundMicros(i);
    }
  }
  return 0;
}

void AddSpaceMetrics(const Result<env::SpaceInfo>& space, MetricList* list) {
  if (space.ok()) {
    list->Gauge("kvfs_disk_capacity_bytes", "Size of the disk, or the store's capacity.",
                static_cast<double>(space->total_bytes));
    list->Gauge("kvfs_disk_available_bytes", "Space that is left for new data.",
                static_cast<double>(space->available_bytes));
  }
}

void AddEngineMetrics(const admin::EngineStats& stats, MetricList* list) {
  const auto bytes = [](uint64_t value) { return static_cast<double>(value); };
  const auto level_name = [](int level) {
    return MetricList::Labels{{"level", std::to_string(level)}};
  };
  for (int i = 0; i < stats.levels_size(); ++i) {
    list->Gauge("kvfs_engine_level_tables", "SSTables by level.", bytes(stats.levels(i).tables()),
                level_name(i));
  }
  for (int i = 0; i < stats.levels_size(); ++i) {
    list->Gauge("kvfs_engine_level_bytes", "Size of the SSTables by level.",
                bytes(stats.levels(i).bytes()), level_name(i));
  }
  list->Gauge("kvfs_engine_memtable_bytes", "Size of the memtables.",
              bytes(stats.memtable_bytes()));
  list->Gauge("kvfs_engine_log_bytes", "Size of the commit logs, including spare files.",
              bytes(stats.log_bytes()));
  list->Gauge("kvfs_engine_blob_bytes", "Size of the blob files.", bytes(stats.blob_bytes()));
  list->Gauge("kvfs_engine_blob_garbage_bytes", "Bytes of garbage in the blob files.",
              bytes(stats.blob_garbage_bytes()));
  list->Gauge("kvfs_engine_disk_bytes", "Size of the data directory.", bytes(stats.disk_bytes()));
  list->Gauge("kvfs_engine_waiting_deletion_bytes", "Size of obsolete files awaiting deletion.",
              bytes(stats.waiting_deletion_bytes()));
  list->Gauge("kvfs_engine_memory_bytes", "Memory used by the storage engine.",
              bytes(stats.memory_bytes()));
  list->Gauge("kvfs_engine_compaction_debt_bytes", "Bytes awaiting compaction.",
              bytes(stats.pending_compaction_bytes()));
  list->Gauge("kvfs_engine_compactions_running", "Compactions in progress.",
              bytes(stats.running_compactions()));
  list->Gauge("kvfs_engine_read_only", "1 if an error has made the store read-only, else 0.",
              stats.background_error().empty() ? 0 : 1);
  list->Gauge("kvfs_engine_cache_bytes", "Size of the block cache.", bytes(stats.cache_bytes()));
  list->Counter("kvfs_engine_cache_hits_total", "Block cache hits.", bytes(stats.cache_hits()));
  list->Counter("kvfs_engine_cache_misses_total", "Block cache misses.",
                bytes(stats.cache_misses()));
  list->Counter("kvfs_engine_bloom_checks_total", "Lookups in the Bloom filter of a table.",
                bytes(stats.bloom_checks()));
  list->Counter("kvfs_engine_bloom_avoided_reads_total",
                "Those that showed the key to be absent, so that the table was not read.",
                bytes(stats.bloom_avoided_reads()));
  list->Counter("kvfs_engine_user_written_bytes_total", "Bytes submitted to the storage engine.",
                bytes(stats.user_bytes_written()));
  list->Counter("kvfs_engine_disk_written_bytes_total",
                "Bytes that the storage engine wrote to disk.", bytes(stats.disk_bytes_written()));
  list->Counter("kvfs_engine_syncs_total", "Calls of fdatasync made for durable writes.",
                bytes(stats.syncs()));
  list->Counter("kvfs_engine_flushes_total", "Memtables flushed to SSTables.",
                bytes(stats.flushes()));
  list->Counter("kvfs_engine_compactions_total", "Compactions completed.",
                bytes(stats.compactions()));
  list->Counter("kvfs_engine_delays_total", "Times that writes were throttled.",
                bytes(stats.delays()));
  list->Counter("kvfs_engine_delay_seconds_total", "Seconds that writes were throttled.",
                bytes(stats.delay_micros()) / 1e6);
  list->Counter("kvfs_engine_stalls_total", "Times that writes were stalled.",
                bytes(stats.stalls()));
  list->Counter("kvfs_engine_stall_seconds_total", "Seconds that writes were stalled.",
                bytes(stats.stall_micros()) / 1e6);
}

}  // namespace kvfs::ops
