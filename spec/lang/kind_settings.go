package lang

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/hashicorp/go-version"

	"github.com/novaplan/novaplan/spec"
)

// This file describes the blocks that occur at most once per folder: novaplan, scheduler and migration.

var settingsTable = (&table[spec.Spec]{
	kindName: "novaplan",
	doc:      "Identifies the folder. The block and all its arguments are optional.",
	single:   true,
	fields: []field[spec.Spec]{
		textField("fleet", func(s *spec.Spec) *string { return &s.Fleet }).
			withDefaultDoc(`"default"; in a tenant, the fleet's`).
			withDoc("name under which hosts are claimed, so that no other fleet can change them").
			withCheck(func(a *arg, s *spec.Spec) { a.checkSettingName(s.Fleet) }),
		textField("stack", func(s *spec.Spec) *string { return &s.Stack }).
			withDefaultDoc(`"default"`).withDoc("name of the stack that owns these blocks").
			withCheck(func(a *arg, s *spec.Spec) { a.checkSettingName(s.Stack) }),
		newField("servers", "list of strings", checkServers).withDefaultDoc("the folder keeps its own record").
			withDoc("addresses of the fleet's servers, which commands reach with a [saved login](../servers/access.md)"),
		textField("required_version", func(s *spec.Spec) *string { return &s.RequiredVersion }).
			withDoc("versions of novaplan that may read the spec, such as \">= 0.1\""),
	},
}).build("novaplan block")

// isSettingName reports whether s can name a fleet or a stack.
func isSettingName(s string) bool { return isWord(s) && len(s) <= 63 }

func (a *arg) checkSettingName(s string) {
	if !isSettingName(s) {
		a.invalid("%s has letters, digits, -, _ and ., at most 63, this is %q.", a.name, s)
	}
}

// checkVersion refuses a folder that wants another version of novaplan.
func (a *arg) checkVersion(constraint, have string) {
	c, err := version.NewConstraint(constraint)
	if err != nil {
		a.invalid("%q isn't a version constraint such as \">= 0.1\".", constraint)
		return
	}
	v, err := version.NewVersion(have)
	if err != nil {
		return // This build has no version.
	}
	if !c.Check(v.Core()) {
		a.fail("Another version of novaplan is required", "The folder requires %s, this is %s.", constraint, have)
	}
}

var schedulerFilters = []string{
	"retry", "availability_zone", "ram", "disk", "core", "compute", "compute_capabilities", "image_properties",
	"server_group_affinity", "server_group_anti_affinity", "same_host", "different_host",
	"aggregate_instance_extra_specs", "io_ops", "num_instances", "numa_topology", "pci_passthrough",
}

var schedulerWeighers = []string{
	"ram", "cpu", "disk", "io_ops", "soft_affinity", "soft_anti_affinity", "build_failure", "pci",
}

var schedulerTable = (&table[spec.Scheduler]{
	kindName: "scheduler",
	doc:      "The placement policy of the fleet.",
	single:   true,
	fields: append([]field[spec.Scheduler]{
		enumField("preset", []string{"nova"}, nil, func(s *spec.Scheduler) *string { return &s.Preset }).
			withDefaultDoc("novaplan's own").withDoc("\"nova\" is the classic set: eight filters and the ram weigher"),
		newField("filters", "list of filter names", setFilters).
			withDefaultDoc("the preset's").withDoc("filters to enable").withValues(schedulerFilters),
		intField("max_io_ops_per_host", 1, 1<<20, func(s *spec.Scheduler) *int { return &s.MaxIOOps }).
			withDefaultDoc("8").withDoc("limit on concurrent builds and migrations per host"),
		intField("max_instances_per_host", 1, 1<<20, func(s *spec.Scheduler) *int { return &s.MaxInstances }).
			withDefaultDoc("50").withDoc("limit on instances per host"),
		textField("external", func(s *spec.Scheduler) *string { return &s.External }).withCheck(checkExternal).
			withDoc("URL of a [program](scheduling.md#an-external-scheduler) that rejects and weighs hosts"),
		durationField("external_timeout", func(s *spec.Scheduler) *time.Duration { return &s.ExternalTimeout }).
			withCheck(checkExternalTimeout).withDefaultDoc(`"5s"`).
			withDoc("how long that program may take for one plan"),
		boolField("make_room", func(s *spec.Scheduler) *bool { return &s.MakeRoom }).withDefaultDoc("false").
			withDoc("lets every plan [move other guests aside](../hosts/maintenance.md#making-room), like `-make-room`"),
	}, ratioFields(func(s *spec.Scheduler) *spec.Ratios { return &s.Ratios })...),
	nested: []nestedBlock[spec.Scheduler]{
		nestBlock(blockInfo{name: "filter", labelled: true, labelRequired: true,
			doc: "defines a [filter of your own](scheduling.md)"},
			filterTable, nil,
			func(s *spec.Scheduler) { s.OwnFilters = nil }, addFilter),
		nestBlock(blockInfo{name: "weigher", labelled: true, labelRequired: true,
			doc: "sets the multiplier of a built-in weigher, or defines a [weigher of your own](scheduling.md)"},
			weigherTable, nil,
			func(s *spec.Scheduler) { s.Multipliers, s.OwnWeighers = nil, nil }, addWeigher),
		nestBlock(blockInfo{name: "survive", max: 1,
			doc: "has every plan check [N+1](../guests/placement.md#keep-room-for-a-hosts-failure)"},
			surviveTable, newSurvive,
			func(s *spec.Scheduler) { s.Survive = nil },
			func(_ *arg, s *spec.Scheduler, _ string, v spec.Survive) { s.Survive = &v }),
		nestBlock(blockInfo{name: "rebalance", max: 1,
			doc: "has a server or `watch` [rebalance](../hosts/maintenance.md#rebalancing) unasked"},
			rebalanceTable, newRebalance,
			func(s *spec.Scheduler) { s.Rebalance = nil },
			func(_ *arg, s *spec.Scheduler, _ string, v spec.Rebalance) { s.Rebalance = &v }),
		pciAliasBlock,
	},
}).build("scheduler block")

func setFilters(a *arg, s *spec.Scheduler) {
	list, ok := a.textList()
	if !ok {
		return
	}
	var wrong []string
	for _, f := range list {
		if !slices.Contains(schedulerFilters, f) {
			wrong = append(wrong, fmt.Sprintf("There is no filter %q.%s", f, filterHint(f)))
		}
	}
	if len(wrong) > 0 {
		a.invalid("%s The filters are %s. A filter block applies without being listed.",
			strings.Join(wrong, " "), joinAnd(schedulerFilters))
		return
	}
	if len(list) == 0 {
		a.warn("An empty list of filters", "It counts as not written, so the preset's filters apply. "+
			"Name those that you want, or remove the line.")
		return
	}
	s.Filters = list
}

// filterHint suggests the intended filter. It also translates Nova's names, such as RamFilter for ram.
func filterHint(name string) string {
	var ours strings.Builder
	for i, r := range strings.TrimSuffix(name, "Filter") {
		if i > 0 && unicode.IsUpper(r) {
			ours.WriteByte('_')
		}
		ours.WriteRune(unicode.ToLower(r))
	}
	if slices.Contains(schedulerFilters, ours.String()) {
		return " Write " + ours.String() + "."
	}
	return didYouMean(name, schedulerFilters)
}

func setAutoConverge(a *arg, m *spec.Migration) {
	if v, ok := a.boolean(); ok {
		m.NoAutoConverge = !v
	}
}

var migrationTable = (&table[spec.Migration]{
	kindName: "migration",
	doc:      "Concurrency and tuning of migrations.",
	single:   true,
	fields: []field[spec.Migration]{
		intField("parallel_per_host", 1, 1000, func(m *spec.Migration) *int { return &m.ParallelPerHost }).
			withDefaultDoc("2").withDoc("concurrent migrations per host, incoming and outgoing"),
		intField("parallel_total", 1, 10000, func(m *spec.Migration) *int { return &m.ParallelTotal }).
			withDefaultDoc("8").withDoc("concurrent migrations in the fleet"),
		intField("bandwidth", 1, 1<<20, func(m *spec.Migration) *int { return &m.BandwidthMiBps }).
			withDefaultDoc("no limit").withDoc("limit for a migration's memory and for each of its disks, in MiB/s"),
		intField("max_downtime_ms", 1, 600_000, func(m *spec.Migration) *int { return &m.MaxDowntimeMs }).
			withDefaultDoc("the hypervisor's").withDoc("longest pause of a guest at switchover, in milliseconds"),
		durationField("timeout", func(m *spec.Migration) *time.Duration { return &m.Timeout }).
			withDefaultDoc("no limit while it makes progress").withDoc("how long a live migration may take"),
		durationField("progress_timeout", func(m *spec.Migration) *time.Duration { return &m.ProgressTimeout }).
			withDefaultDoc(`"5m"`).withDoc("how long a live migration may get no nearer to its end"),
		enumField("on_timeout", []spec.MigrationEnd{spec.AbortMigration, spec.PauseGuest, spec.PostCopy}, nil,
			func(m *spec.Migration) *spec.MigrationEnd { return &m.OnTimeout }).
			withDefaultDoc(`"abort"`).withDoc("action at the timeout, or if the copy of the memory doesn't converge"),
		enumField("native_tls", []spec.NativeTLS{spec.TLSAuto, spec.TLSAlways, spec.TLSNever}, nil,
			func(m *spec.Migration) *spec.NativeTLS { return &m.NativeTLS }).
			withDefaultDoc(`"auto"`).withDoc(
			"whether hosts encrypt what they send to each other; auto does, except from and to qemu+tcp hosts"),
		newField("auto_converge", "bool", setAutoConverge).
			withDefaultDoc("true").withDoc("throttles a guest that writes to memory or disks faster than they are copied"),
	},
}).build("migration block")
