package planner

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// settings shows what a proposal changes of an instance that exists without anything being done on its
// host: approving it is all (see state.Propose). What its guest reads at its first boot is said as well.
func (c *computation) settings(r *record) {
	was := c.replaced(r)
	if was == nil {
		return
	}
	diffs := settingChanges(was, r.want)
	if c.sameImages(was.RescueImage, r.want.RescueImage) {
		diffs = slices.DeleteFunc(diffs, func(d AttributeChange) bool { return d.Name == "rescue_image" })
	}
	first := c.firstBoot(was, r.want)
	if c.index.Flavors[r.want.Flavor] != nil && was.Flavor != r.want.Flavor && len(c.sizeChange(r)) == 0 &&
		!r.want.Ignores("flavor") {
		diffs = append(diffs, AttributeChange{"flavor", was.Flavor.Short(), r.want.Flavor.Short()})
	}
	if r.anew { // its new config drive tells it
		first = nil
	}
	diffs = append(diffs, opaqueChanges(first)...)
	if len(diffs) == 0 {
		return
	}
	c.changes = append(c.changes, &Change{
		Address: r.address(), Name: r.address().Short(), Action: ActUpdate, Attributes: diffs,
		Reason: state.Reason{Code: ReasonSettings, Message: "recorded, the guest is not touched"},
	})
	if len(first) == 0 {
		return
	}
	c.warn(Message{Code: CodeFirstBoot, Address: r.address(), Source: r.source(),
		Summary: fmt.Sprintf("%s: %s changed, which a guest reads at its first boot only",
			r.address(), strings.Join(first, ", ")),
		Detail: []string{
			fmt.Sprintf("The running guest doesn't see it. `novaplan rebuild '%s'` makes its config drive anew, "+
				"and its root disk with it.", r.address()),
		}})
}

// replaced returns what the revision that a proposal replaces says of an instance; nil when there is no
// proposal, or it says the same.
func (c *computation) replaced(r *record) *spec.Instance {
	if c.desired.Base == nil {
		return nil
	}
	was := c.desired.Base.Index.Instances[r.have.Address]
	if was == r.want {
		return nil
	}
	return was
}

// settingChanges are the differences in what is only recorded.
func settingChanges(was, want *spec.Instance) []AttributeChange {
	var diffs []AttributeChange
	add := func(name, old, now string) {
		if old != now && !want.Ignores(name) {
			diffs = append(diffs, AttributeChange{name, old, now})
		}
	}
	if was.TrashRetention != want.TrashRetention {
		add("trash_retention", shortDuration(was.TrashRetention), shortDuration(want.TrashRetention))
	}
	if was.ShutdownTimeout != want.ShutdownTimeout {
		add("shutdown_timeout", shortDuration(was.ShutdownTimeout), shortDuration(want.ShutdownTimeout))
	}
	add("on_poweroff", string(was.OnPoweroff), string(want.OnPoweroff))
	add("on_crash", string(was.OnCrash), string(want.OnCrash))
	add("on_io_error", string(was.OnIOError), string(want.OnIOError))
	add("on_host_loss", string(was.OnHostLoss), string(want.OnHostLoss))
	add("locked", was.Locked, want.Locked)
	if want.State != spec.Rescued { // then it takes effect, or is said to wait
		add("rescue_image", was.RescueImage.Short(), want.RescueImage.Short())
	}
	if a, b := was.Update.Interruptions(), want.Update.Interruptions(); a != b {
		add("update.max_parallel", fmt.Sprint(a), fmt.Sprint(b))
	}
	if a, b := healthyTime(was), healthyTime(want); a != b {
		add("update.min_healthy_time", shortDuration(a), shortDuration(b))
	}
	if a, b := backupsWanted(was.Backup), backupsWanted(want.Backup); a != b {
		add("backup", a, b)
	}
	if a, b := was.Lifecycle.PreventDestroy, want.Lifecycle.PreventDestroy; a != b {
		add("lifecycle.prevent_destroy", fmt.Sprint(a), fmt.Sprint(b))
	}
	return diffs
}

func backupsWanted(b *spec.Backup) string {
	if b == nil {
		return ""
	}
	return fmt.Sprintf("every %s, %d kept", shortDuration(b.Interval), b.Keep)
}

func healthyTime(in *spec.Instance) time.Duration {
	if in.Update == nil {
		return 0
	}
	return in.Update.MinHealthyTime
}

// firstBoot is firstBootChanges by meaning: a keypair that is called otherwise and has the same key is no change,
// another key under its name is one.
func (c *computation) firstBoot(was, want *spec.Instance) []string {
	names := firstBootChanges(was, want)
	at := slices.Index(names, "keypair")
	switch same := spec.SameKey(keyOf(c.desired.Base, c.calledBefore(was.Keypair)), keyOf(c.desired, want.Keypair)); {
	case same && at >= 0:
		return slices.Delete(names, at, at+1)
	case !same && at < 0 && !want.Ignores("keypair"):
		return append(names, "keypair")
	}
	return names
}

func keyOf(d *state.Desired, keypair spec.Address) string {
	if k := d.Index.Keypairs[keypair]; k != nil {
		return k.PublicKey
	}
	return string(keypair)
}

// calledBefore returns the address that a keypair or image of the proposal has in the spec that is replaced.
func (c *computation) calledBefore(a spec.Address) spec.Address {
	if c.former == nil {
		c.former = map[spec.Address]spec.Address{}
		names, base := namesAfter(c.spec.Moved), c.base().Spec
		for i := range base.Keypairs {
			c.former[names.now(base.Keypairs[i].Address)] = base.Keypairs[i].Address
		}
		for i := range base.Images {
			c.former[names.now(base.Images[i].Address)] = base.Images[i].Address
		}
	}
	if was := c.former[a]; was != "" {
		return was
	}
	return a
}

// firstBootChanges name what a guest reads when it first boots.
func firstBootChanges(was, want *spec.Instance) []string {
	var names []string
	for _, attr := range []struct {
		name  string
		equal bool
	}{
		{"user_data", slices.Equal(was.UserData.HMAC, want.UserData.HMAC)},
		{"metadata", maps.Equal(was.Metadata, want.Metadata)},
		{"keypair", was.Keypair == want.Keypair},
		{"config_drive", was.ConfigDrive.Explicit() == want.ConfigDrive.Explicit()},
		{"name", was.Name == want.Name},
	} {
		if !attr.equal && !want.Ignores(attr.name) {
			names = append(names, attr.name)
		}
	}
	return names
}

// shortDuration writes 24h instead of 24h0m0s.
func shortDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// moment writes a time for people. Plans are the same wherever they are made, so it says which clock it means.
func moment(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }
