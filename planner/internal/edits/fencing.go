package edits

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attribute"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Fencing adds a line for an edit of the fencing block, and one for each remaining host whose devices are edited.
func Fencing(given *input.Given, out *draft.Draft) {
	if given.Desired.Base == nil || given.Options.Destroy {
		return
	}
	effect := "hosts are switched off only on request"
	if given.Spec.Fencing.Enabled {
		effect = "a server switches silent hosts off"
	}
	show := func(a spec.Address, edits []plan.AttributeChange) {
		edits = slices.DeleteFunc(edits, func(e plan.AttributeChange) bool { return e.Old == e.New })
		if len(edits) > 0 {
			out.AddChange(&plan.Change{
				Address: a, Name: a.Short(), Action: plan.ActUpdate, Attributes: edits,
				Reason: state.Reason{Code: plan.ReasonSettings, Message: effect},
			})
		}
	}
	base := given.Desired.Base.Spec
	was, is := base.Fencing.WithDefaults(), given.Spec.Fencing.WithDefaults()
	show("fencing.policy", []plan.AttributeChange{
		{Name: "enabled", Old: strconv.FormatBool(was.Enabled), New: strconv.FormatBool(is.Enabled)},
		{Name: "patience", Old: attribute.Format(was.Patience), New: attribute.Format(is.Patience)},
		{Name: "quiet_time", Old: attribute.Format(was.QuietTime), New: attribute.Format(is.QuietTime)},
		{Name: "leases", Old: cmp.Or(was.Leases, "none"), New: cmp.Or(is.Leases, "none")},
	})
	byURI := make(map[string]*spec.Host, len(base.Hosts))
	for i := range base.Hosts {
		byURI[base.Hosts[i].URI] = &base.Hosts[i]
	}
	for i := range given.Spec.Hosts {
		h := &given.Spec.Hosts[i]
		if old := byURI[h.URI]; old != nil && (old.Fence != nil || h.Fence != nil) {
			show(spec.NewAddress("fence", h.Name), compareFences(old.Fences(), h.Fences()))
		}
	}
}

func compareFences(was, is []spec.Fence) []plan.AttributeChange {
	edits := []plan.AttributeChange{{Name: "devices", Old: describeFences(was), New: describeFences(is)}}
	var edited []string
	for i := range min(len(was), len(is)) {
		old, now := was[i].Options, is[i].Options
		for _, name := range slices.Concat(slices.Sorted(maps.Keys(old)), slices.Sorted(maps.Keys(now))) {
			if !bytes.Equal(old[name].HMAC, now[name].HMAC) && !slices.Contains(edited, name) {
				edited = append(edited, name)
			}
		}
	}
	if len(edited) == 0 {
		return edits
	}
	return append(edits,
		plan.AttributeChange{Name: "options", Old: "(sensitive)", New: "changed: " + strings.Join(edited, ", ")})
}

func describeFences(all []spec.Fence) string {
	names := make([]string, len(all))
	for i, f := range all {
		names[i] = f.Agent
		if f.Level > 1 {
			names[i] += fmt.Sprintf(" (level %d)", f.Level)
		}
	}
	return cmp.Or(strings.Join(names, " + "), "none")
}
