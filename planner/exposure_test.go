package planner

import (
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// verdictOn says what a plan makes of a risk: "refused", "attention" or "fine".
func verdictOn(p *plan.Plan, code string) string {
	switch {
	case slices.ContainsFunc(p.Errors, func(m plan.Message) bool { return m.Code == code && m.Blocks }):
		return "refused"
	case slices.ContainsFunc(p.Warnings, func(m plan.Message) bool { return m.Code == code && m.Unreached }):
		return "attention"
	}
	return "fine"
}

func TestOnlyNewExposuresAreRefused(t *testing.T) {
	type change = func(*spec.Spec)
	bucket := func(s *spec.Spec) {
		s.Buckets = []spec.Bucket{{Address: "bucket.b", Endpoint: "https://s3.invalid", Bucket: "one"}}
		s.BackupKeys = []spec.BackupKey{{Address: "backup_key.k", Recipient: "age1"}}
		for i := range s.Instances {
			s.Instances[i].Backup = &spec.Backup{Interval: time.Hour, Keep: 1, Pool: "pool.p", CopyTo: "bucket.b"}
		}
	}
	image := func(s *spec.Spec) {
		s.Images = append(s.Images, spec.Image{Address: "image.web", Location: "http://a.invalid/i", Format: "qcow2"})
	}
	for name, c := range map[string]struct {
		risk    change
		mends   []change
		changes []change
	}{
		"bucket": {bucket, []change{
			func(s *spec.Spec) { s.Buckets[0].Unencrypted = true },
			func(s *spec.Spec) { s.Buckets[0].Key = "backup_key.k" },
			func(s *spec.Spec) { s.Instances[0].Backup.Key = "backup_key.k" },
			func(s *spec.Spec) { s.Buckets[0].Endpoint = "http://[::1]:9000" },
		}, []change{func(s *spec.Spec) { s.Buckets[0].Bucket = "other" }}},
		"image": {image, []change{
			func(s *spec.Spec) { s.Images[1].Unverified = true },
			func(s *spec.Spec) { s.Images[1].Checksum = "sha256:00" },
			func(s *spec.Spec) { s.Images[1].Written = "http://a.invalid/i#https://a.invalid/SHA256SUMS" },
			func(s *spec.Spec) { s.Images[1].Location = "https://a.invalid/i" },
			func(s *spec.Spec) { s.Images[1].Location = "http://localhost/i" },
		}, []change{func(s *spec.Spec) { s.Images[1].Location = "http://localhost.invalid/i" }}},
		"list over http": {risk: func(s *spec.Spec) {
			image(s)
			s.Images[1].Checksum, s.Images[1].Written = "sha256:00", "http://a.invalid/i#http://a.invalid/SHA256SUMS"
		}},
		"volume": {func(s *spec.Spec) {
			s.Volumes = []spec.Volume{{Address: "volume.v", Size: 1024, Location: "http://a.invalid/v", Format: "raw"}}
		}, []change{func(s *spec.Spec) { s.Volumes[0].Unverified = true }},
			[]change{func(s *spec.Spec) { s.Volumes[0].Address = "volume.other" }}},
		"share": {func(s *spec.Spec) {
			s.Pools = append(s.Pools, spec.Pool{Address: "pool.nas", Type: spec.PoolDir, Path: "/nas"})
		}, []change{func(s *spec.Spec) { s.Pools[1].AllowWorldReadable = true }},
			[]change{func(s *spec.Spec) { s.Pools[1].Path = "/nas2" }}},
		"folder": {func(s *spec.Spec) { s.Instances[0].Devices = []spec.Device{{Name: "d", Folder: "/srv/a"}} },
			[]change{
				func(s *spec.Spec) { s.Instances[0].Devices[0].AllowSetuid = true },
				func(s *spec.Spec) { s.Instances[0].Devices[0].Folder = "/srv/nosuid" },
			}, []change{func(s *spec.Spec) { s.Instances[0].Devices[0].Folder = "/srv/b" }}},
	} {
		with := func(changes ...change) *spec.Spec {
			s := fleetSpec(1, inst("a", "small"))
			for _, change := range changes {
				change(s)
			}
			return s
		}
		applied := func(s *spec.Spec) *testFleet { // The approval ignores errors, as an earlier release had none.
			w, lax := newTestFleet(t, s), observed.LaxFolder{Mount: "/", Lacks: "nosuid"}
			w.obs.Hosts["host.h1"].Safeguards = observed.Safeguards{
				OpenPools: []string{"/nas", "/nas2"},
				Folders:   map[string]observed.LaxFolder{"/srv/a": lax, "/srv/b": lax},
			}
			w.approve(s, plan.Options{})
			return w
		}
		want := func(what string, p *plan.Plan, verdict string) {
			t.Helper()
			if got := verdictOn(p, plan.CodeExposed); got != verdict {
				t.Errorf("%s, %s: %s, want %s\n%s", name, what, got, verdict, messagesOf(p))
			}
		}
		fresh, old := applied(with()), applied(with(c.risk))
		want("new", fresh.plan(with(c.risk), plan.Options{}), "refused")
		want("applied", old.replan(), "attention")
		want("beside a new guest", old.plan(with(func(s *spec.Spec) {
			s.Instances = append(s.Instances, inst("b", "small"))
		}, c.risk), plan.Options{}), "attention")
		for _, mend := range c.mends {
			want("mended", fresh.plan(with(c.risk, mend), plan.Options{}), "fine")
			want("no longer mended", applied(with(c.risk, mend)).plan(with(c.risk), plan.Options{}), "refused")
		}
		for _, change := range c.changes {
			want("changed", old.plan(with(c.risk, change), plan.Options{}), "refused")
		}
	}
}

func TestAFolderIsNotTakenOnTrustWhileItsHostIsSilent(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"))
	w := newTestFleet(t, s)
	w.converge(s)
	w.obs.Hosts["host.h1"].Reachable = false
	s = edit(s, func(s *spec.Spec) { s.Instances[0].Devices = []spec.Device{{Name: "d", Folder: "/srv/a"}} })
	if p := w.plan(s, plan.Options{}); verdictOn(p, plan.CodeExposed) != "refused" {
		t.Error(messagesOf(p))
	}
}
