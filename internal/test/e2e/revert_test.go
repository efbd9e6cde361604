//go:build lab

package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestRevertARebuild rebuilds a guest and reverts it, so that it boots with its old data. The newer disk is then in the
// trash and can be restored in the same way. A purge deletes the trashed disk but not the guest's backing image.
func TestRevertARebuild(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 1, anew)
	const address = "instance.anew"
	f.apply()
	log := f.log(address)
	boots := func() string { t.Helper(); return f.hears(log, `data: boots=\d+ marker=`) }
	first := boots()
	f.run("rebuild", "-auto-approve", address).ok().says("-/+", "novaplan revert instance.anew")
	second := boots()
	if marker(first) == marker(second) {
		t.Fatalf("its disk is the old one:\n%s\n%s", first, second)
	}
	f.run("trash").ok().says("root disk from linux, replaced", "novaplan revert instance.anew")

	for _, want := range []string{marker(first), marker(second), marker(first)} {
		f.run("revert", "-auto-approve", address).ok().says("its root disk is again as on")
		if now := boots(); marker(now) != want || strings.Contains(now, "boots=1 ") {
			t.Errorf("it boots with\n%s\nwant marker %s", now, want)
		}
		f.settled()
	}

	gone := f.status().Trash[0].Disks[0]
	f.run("trash", "purge", "-confirm", address, address).ok()
	file := gone[strings.LastIndex(gone, "/")+1:]
	if left := f.files(); slices.ContainsFunc(left, func(name string) bool { return strings.HasSuffix(name, file) }) {
		t.Errorf("%s is still there: %v", file, left)
	}
	f.run("reboot", address).ok()
	if now := boots(); marker(now) != marker(first) {
		t.Errorf("after the purge it boots with\n%s", now)
	}
}
