package reconcile_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func TestFailingBackupsAreForeseen(t *testing.T) {
	for want, spoil := range map[string]func(*fleet){
		"": func(*fleet) {},
		"lacks the backup": func(f *fleet) {
			f.backUpNow()
			f.must(os.RemoveAll(filepath.Join(f.opts.Backups.Root, "daily")))
		},
		"backups need 7.2": func(f *fleet) {
			f.spec.Hosts[0].Capabilities = map[string]string{"libvirt_version": "7000000"}
			f.apply()
		},
		"it is frozen":                     func(f *fleet) { f.snapshotByHand(f.only()) },
		"pool /srv/vms on host.kvm1 has 0": func(f *fleet) { f.world.SetPoolFull("kvm1", "", true) },
	} {
		withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(f *fleet) {
			spoil(f)
			says := func(text string) bool { return want == "" || strings.Contains(text, want) }
			checks, err := f.c.Doctor(f.t.Context(), nil)
			f.must(err)
			p, problems := f.plan(), f.c.BackupProblems(f.t.Context())
			for where, found := range map[string]bool{
				"plan": slices.ContainsFunc(p.Warnings, func(m plan.Message) bool {
					return m.Code == plan.CodeBackupFails && says(m.Summary)
				}),
				"doctor": slices.ContainsFunc(checks, func(c planner.Check) bool {
					return c.Name == "backup blocks" && says(c.Detail)
				}),
				"the controller": len(problems) == 1 && says(problems[0].Why),
			} {
				if found != (want != "") {
					f.t.Errorf("%s says %q: %v; the problems are %v", where, want, found, problems)
				}
			}
		})
	}
}
