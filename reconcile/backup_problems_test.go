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
	for want, spoil := range map[string]func(*lab){
		"": func(*lab) {},
		"lacks the backup": func(l *lab) {
			l.backUpNow()
			l.must(os.RemoveAll(filepath.Join(l.opts.Backups.Root, "daily")))
		},
		"backups need 7.2": func(l *lab) {
			l.spec.Hosts[0].Capabilities = map[string]string{"libvirt_version": "7000000"}
			l.apply()
		},
		"it is frozen":                     func(l *lab) { l.snapshotByHand(l.only()) },
		"pool /srv/vms on host.kvm1 has 0": func(l *lab) { l.world.SetPoolFull("kvm1", "", true) },
	} {
		withRules(t, spec.Backup{Keep: 1, Folder: "daily"}, func(l *lab) {
			spoil(l)
			says := func(text string) bool { return want == "" || strings.Contains(text, want) }
			checks, err := l.c.Doctor(l.t.Context(), nil)
			l.must(err)
			p, problems := l.plan(), l.c.BackupProblems(l.t.Context())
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
					l.t.Errorf("%s says %q: %v; the problems are %v", where, want, found, problems)
				}
			}
		})
	}
}
