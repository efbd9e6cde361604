package lang

import (
	"cmp"
	"fmt"
	"path"
	"strings"
	"time"
	"unicode"

	"github.com/novaplan/novaplan/internal/attribute"
	"github.com/novaplan/novaplan/spec"
)

// This file describes the fencing block and the fence blocks of hosts. check_fencing.go has the rules between them.

var fencingTable = (&table[spec.Fencing]{
	kindName: "fencing",
	doc:      "What a server does when a host falls silent.",
	single:   true,
	fields: []field[spec.Fencing]{
		boolField("enabled", func(f *spec.Fencing) *bool { return &f.Enabled }).
			withDefaultDoc("false").
			withDoc("whether it switches the host off and starts its guests elsewhere, unasked"),
		fencingTime("patience", 5*time.Second, spec.DefaultPatience,
			func(f *spec.Fencing) *time.Duration { return &f.Patience }).
			withDoc("how long a host may be silent; 5s to 1h"),
		fencingTime("quiet_time", time.Second, spec.DefaultQuietTime,
			func(f *spec.Fencing) *time.Duration { return &f.QuietTime }).
			withDoc("how long a new leader fences nothing; 1s to 1h"),
		textField("leases", func(f *spec.Fencing) *string { return &f.Leases }).
			withDoc("the shared directory in which the hosts' sanlock keeps its leases").
			withCheck(func(a *arg, f *spec.Fencing) {
				if !path.IsAbs(f.Leases) || strings.ContainsFunc(f.Leases, unicode.IsControl) {
					a.invalid("leases is an absolute path on the hosts, such as \"/var/lib/libvirt/sanlock\"; "+
						"this is %q.", f.Leases)
				}
				f.Leases = spec.CanonicalPath(f.Leases)
			}),
	},
}).build("fencing block")

func fencingTime(name string, least, usual time.Duration, at func(*spec.Fencing) *time.Duration) field[spec.Fencing] {
	return durationField(name, at).withDefaultDoc(`"` + attribute.Format(usual) + `"`).
		withCheck(func(a *arg, f *spec.Fencing) {
			if d := *at(f); d < least || d > time.Hour {
				a.invalid("%s is between %s and 1h, not %s.", name, least, attribute.Format(d))
			}
		})
}

// maxFences bounds the time that it takes to try all devices of a host.
const maxFences = 8

var fenceBlock = nestBlock(blockInfo{name: "fence", doc: "a device that switches the host off"}, fenceTable, nil,
	func(h *spec.Host) { h.Fence, h.MoreFences = nil, nil },
	func(a *arg, h *spec.Host, _ string, f spec.Fence) {
		switch {
		case h.Fence == nil:
			h.Fence = &f
		case len(h.MoreFences)+1 < maxFences:
			h.MoreFences = append(h.MoreFences, f)
		default:
			a.ev.errorOnce(a.rng, "Too many fence blocks", fmt.Sprintf("A host has at most %d.", maxFences))
		}
	})

// writtenFences returns a host's devices as they are written. If only the first is missing, an empty one stands for it.
func writtenFences(h *spec.Host) []spec.Fence {
	if h.Fence == nil && len(h.MoreFences) == 0 {
		return nil
	}
	return append([]spec.Fence{*cmp.Or(h.Fence, &spec.Fence{})}, h.MoreFences...)
}

var fenceTable = newBodyTable("fence block",
	textField("agent", func(f *spec.Fence) *string { return &f.Agent }).
		mandatory().withDoc("the fence agent's program: \"fence_ipmilan\", ..."),
	newField("options", "map of strings, may be sensitive", setFenceOptions).withDoc("the agent's options"),
	intField("level", 1, 9, func(f *spec.Fence) *int { return &f.Level }).withDefaultDoc("1").
		withDoc("all devices of a level are switched off; the next level is tried if one fails"),
)

func setFenceOptions(a *arg, f *spec.Fence) {
	v, ok := a.evaluate()
	if !ok {
		return
	}
	a.null = v.IsNull()
	if a.null {
		return
	}
	outer, _ := v.Unmark()
	if t := outer.Type(); !t.IsMapType() && !t.IsObjectType() || !outer.IsKnown() {
		if outer.IsKnown() {
			a.fail("Wrong type", "options wants a map of strings, this is %s.", describeValue(v))
		}
		a.failed = true
		return
	}
	f.Options = map[string]spec.Secret{}
	for it := outer.ElementIterator(); it.Next(); {
		k, e := it.Element()
		k, _ = k.Unmark()
		if s, ok := a.secretText(e, "options."+k.AsString()); ok {
			f.Options[k.AsString()] = spec.NewSecret(s)
		}
	}
	a.null = false
}
