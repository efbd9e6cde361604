package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/tokenuse"
	"github.com/novaplan/novaplan/internal/attention"
)

// The metrics of archives and tokens. Tokens are only counted: their names are for admins, and metrics are not.
var (
	descArchived        = gauge("archive_timestamp_seconds", "When this member's newest archive was saved; 0: never.")
	descArchiveInterval = gauge("archive_interval_seconds", "The time between two scheduled archives.")
	descArchiveFailures = prometheus.NewDesc(prefix+"archive_failures_total",
		"Times that an archive couldn't be saved, or old ones deleted.", nil, nil)
	descTokens = gauge("tokens", "Live tokens that are endless, unused for 30 days, or in use and ending soon.", "note")
)

func (c *collector) collectArchives(out chan<- prometheus.Metric, set setter) {
	if c.Archives == nil {
		return
	}
	a := c.Archives()
	if a == nil {
		return
	}
	set(descArchived, float64(a.NewestUnix()))
	set(descArchiveInterval, a.Interval.Seconds())
	out <- prometheus.MustNewConstMetric(descArchiveFailures, prometheus.CounterValue, float64(a.Failures()))
}

func collectTokens(st state.State, set setter) {
	var endless, unused float64
	now := time.Now()
	for _, t := range st.Tokens.All() {
		if !t.Live(st.Time, now) {
			continue
		}
		idle := st.IdleSince(t)
		endless += oneIf(t.Expires.IsZero())
		unused += oneIf(!idle.IsZero() && now.Sub(idle) >= tokenuse.LongUnused)
	}
	set(descTokens, endless, "endless")
	set(descTokens, unused, "unused")
	set(descTokens, float64(attention.CountEndingTokens(st, now)), "ending")
}
