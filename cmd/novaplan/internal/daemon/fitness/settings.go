package fitness

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec/lang"
)

// The values of a setting of which it only matters that a member has it. Its path may differ.
const present, absent = "set", "not set"

const maxValueBytes = 200

// Settings returns the settings of server.hcl that change what a leader does, with defaults filled in. Those that only
// concern the member itself, such as its addresses, memory and log level, are left out.
func Settings(c *config.Config) map[string]string {
	presence := map[bool]string{true: present, false: absent}
	t, page := c.HostTimeouts.Or(hypervisor.DefaultTimeouts()), c.Page.WithDefaults()
	sources, usage := []string{"*"}, "never"
	if c.ImageSources != nil {
		sources = nil
	}
	for _, rule := range c.ImageSources {
		sources = append(sources, rule.String())
	}
	if c.UsageInterval > 0 {
		usage = c.UsageInterval.String()
	}
	all := map[string]string{
		"spec_dir":                   presence[c.SpecDir != ""],
		"backup_dir":                 presence[c.BackupDir != ""],
		"audit_file or audit_syslog": presence[c.AuditFile != "" || c.AuditSyslog != ""],

		"timeouts":              string(c.Profile),
		"host_timeouts":         fmt.Sprintf("connect %s, read %s, measure %s", t.Connect, t.Read, t.Measure),
		"look_interval":         c.ObserveInterval.String(),
		"usage_interval":        usage,
		"instance_metrics":      cmp.Or(c.InstanceMetrics, config.InstancesDiffering),
		"image_sources":         formatSet(sources),
		"upload_quota":          fmt.Sprint(c.UploadLimit()>>20, "MiB"),
		"public_url":            absent,
		"console_ttl":           page.LinkLifetime.String(),
		"session_lifetime":      page.SessionLifetime.String(),
		"console_frame_origins": formatSet(c.ConsoleFrameOrigins),
	}
	if page.PublicURL != "" {
		all["public_url"] = strconv.Quote(page.PublicURL)
	}
	for name, value := range all {
		all[name] = bound(value)
	}
	return all
}

// VariablesSetting names the setting that Variables describes.
const VariablesSetting = "the set of " + lang.EnvPrefix + " variables"

// Variables describes the variables that an environment gives to a followed spec. Each has a short mark of its value,
// which says nothing to somebody without the secrets key. Without a key there are only the names.
func Variables(environment []string, key *seal.Key) string {
	var all []string
	for _, entry := range environment {
		name, value, _ := strings.Cut(entry, "=")
		if name, isVariable := strings.CutPrefix(name, lang.EnvPrefix); isVariable && key != nil {
			all = append(all, fmt.Sprintf("%s (value %.4x)", name, key.Seal(name+"="+value).HMAC))
		} else if isVariable {
			all = append(all, name)
		}
	}
	if len(all) == 0 {
		return absent
	}
	return bound(formatSet(all))
}

// bound shortens a long value, and keeps it apart from others with the same beginning.
func bound(value string) string {
	if len(value) <= maxValueBytes {
		return value
	}
	sum := sha256.Sum256([]byte(value))
	return fmt.Sprintf("%s (digest %x)", phrase.Truncate(value, maxValueBytes), sum[:4])
}

func formatSet(list []string) string {
	return "[" + strings.Join(slices.Compact(slices.Sorted(slices.Values(list))), ", ") + "]"
}

// compareSettings returns the settings in which a member differs from the others. The verdict doesn't depend on who
// leads, unless there is a tie.
func compareSettings(m member, all []member) (lacks []attention.Lack) {
	for _, name := range slices.Sorted(maps.Keys(m.report.Settings)) {
		own, model := m.report.Settings[name], findModel(name, all)
		if theirs := model.report.Settings[name]; own != theirs {
			place := "server.hcl"
			if name == VariablesSetting {
				place = "the service's environment"
				own, theirs = strings.Replace(own, absent, "empty", 1), strings.Replace(theirs, absent, "empty", 1)
			}
			lacks = append(lacks, attention.Lack{
				Topic:   name,
				Problem: fmt.Sprintf("%s is %s there, but %s on %s", name, own, theirs, model.ID),
				Remedy:  "give all servers the same in " + place + ", and restart those that you change",
			})
		}
	}
	return lacks
}

// findModel returns the member whose value of a setting all should have: one that has the setting at all, then one of
// the majority, then the leader. A member of another release may not report the setting.
func findModel(name string, all []member) (model member) {
	best := -1
	for _, m := range all {
		value, isReported := m.report.Settings[name]
		rank := 0
		for _, other := range all {
			if value != absent && other.report.Settings[name] == value {
				rank += 2
			}
		}
		if m.Leader {
			rank++
		}
		if isReported && rank > best {
			model, best = m, rank
		}
	}
	return model
}
