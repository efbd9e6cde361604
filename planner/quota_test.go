package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

type limits = map[spec.Resource]int64

// withQuota applies the host stack with other quotas, and returns that spec.
func (w *testFleet) withQuota(base *spec.Spec, quotas ...spec.Quota) *spec.Spec {
	base = edit(base, func(s *spec.Spec) { s.Quotas = quotas })
	w.converge(base)
	return base
}

func wantOverQuota(t *testing.T, p *plan.Plan, text string) {
	t.Helper()
	if m := p.Blocked(); m == nil || m.Code != plan.CodeQuota || !strings.Contains(fmt.Sprint(m.Summary, m.Detail), text) {
		t.Errorf("want a refusal with %q, got %+v", text, p.Errors)
	}
}

func warnsOf(p *plan.Plan, text string) bool {
	return slices.ContainsFunc(p.Warnings, func(m plan.Message) bool { return strings.Contains(m.Summary, text) })
}

func TestDefaultQuota(t *testing.T) {
	w, base, shop := sharedFleet(t)
	wantOverQuota(t, w.plan(tenantSpec("new", many("web", "small", 1001)...), plan.Options{}), "1001 wanted, 1000 allowed")
	base = w.withQuota(base, spec.Quota{Stack: "*", Limits: limits{spec.QuotaInstances: 1}},
		spec.Quota{Stack: "shop", Limits: limits{spec.QuotaVolumes: 1}},
		spec.Quota{Stack: "ci", Limits: limits{spec.QuotaInstances: spec.Unlimited}})
	wantOverQuota(t, w.plan(tenantSpec("shop", many("web", "two", 3)...), plan.Options{}), "3 wanted, 1 allowed")
	if p := w.converge(shop); !warnsOf(p, "over its quota of instances") {
		t.Errorf("%+v", p.Warnings)
	}
	w.converge(tenantSpec("ci", many("web", "small", 3)...))
	w.converge(edit(base, func(s *spec.Spec) { s.Instances = append(s.Instances, inst("more", "small")) }))
}

func TestQuotaOfAddresses(t *testing.T) {
	w, base, shop := sharedFleet(t)
	w.withQuota(base, spec.Quota{Stack: "shop", Limits: limits{spec.QuotaInstances: 2}})
	for i := range 7 {
		nic := &shop.Instances[0].NICs[0]
		nic.ExtraIPs = append(nic.ExtraIPs, fmt.Sprint("10.0.9.", i))
	}
	wantOverQuota(t, w.plan(shop, plan.Options{}), "addresses: 9 wanted, 8 allowed, 2 in use")
}

func TestConsent(t *testing.T) {
	const long = 1000 * time.Hour
	all := spec.Quota{Stack: "*", Pools: []spec.Address{"pool.q"}, PhysicalNetworks: []string{"n0", "n1"}}
	all.Limits = limits{
		spec.QuotaShare: 1, spec.QuotaBackupFolders: 1, spec.QuotaMinBackupInterval: 60, spec.QuotaMaxPriority: 5,
		spec.QuotaMaxRetention: spec.Unlimited, spec.QuotaMaxTimeout: spec.Unlimited, spec.QuotaBackupBuckets: 1,
		spec.QuotaNetworkChecks: 1,
	}
	backup := func(b spec.Backup) func(*spec.Spec, int) {
		return func(s *spec.Spec, i int) { s.Instances[i].Backup = &b }
	}
	for text, ask := range map[string]func(s *spec.Spec, i int){
		"share = true": func(s *spec.Spec, i int) {
			s.Keypairs = append(s.Keypairs,
				spec.Keypair{Address: spec.Address("shop/keypair.k").Index(i), Sharing: spec.Shared})
		},
		"physical_networks = [": func(s *spec.Spec, i int) {
			s.Networks = append(s.Networks,
				spec.Network{Address: spec.Address("shop/network.own").Index(i), PhysicalNetwork: fmt.Sprint("n", i)})
		},
		"pools = [pool.q]":      func(s *spec.Spec, i int) { s.Instances[i].Pool = "pool.q" },
		"backups in pool.q":     backup(spec.Backup{Interval: long, Keep: 1, Pool: "pool.q"}),
		"backup_folders = true": backup(spec.Backup{Interval: long, Keep: 1, Folder: "daily"}),
		"backup_buckets = true": backup(spec.Backup{Interval: long, Keep: 1, Bucket: "bucket.b"}),
		"backups in a bucket":   backup(spec.Backup{Interval: long, Keep: 1, Pool: "pool.p", CopyTo: "bucket.b"}),
		"min_backup_interval":   backup(spec.Backup{Interval: time.Minute, Keep: 1}),
		"max_retention above":   func(s *spec.Spec, i int) { s.Instances[i].TrashRetention = long },
		"max_priority = 5":      func(s *spec.Spec, i int) { s.Instances[i].Priority = 5 },
		"max_timeout above":     func(s *spec.Spec, i int) { s.Instances[i].ShutdownTimeout = long },
		"min_healthy_time": func(s *spec.Spec, i int) {
			s.Instances[i].Update = &spec.Update{MinHealthyTime: long}
		},
		"updates its replica every 1m": func(s *spec.Spec, i int) {
			s.Instances[i].Replica = &spec.Replica{Interval: time.Minute}
		},
		"compares its replica every 2h": func(s *spec.Spec, i int) {
			s.Instances[i].Replica = &spec.Replica{Interval: time.Hour, CompareInterval: 2 * time.Hour}
		},
		"network_checks = true": func(s *spec.Spec, i int) { s.Instances[i].Ready = &spec.Ready{Port: 22} },
		"ready timeout": func(s *spec.Spec, i int) {
			s.Instances[i].Ready = &spec.Ready{Agent: true, Timeout: long}
		},
		"resize window": func(s *spec.Spec, i int) {
			s.Instances[i].Resize = &spec.Resize{Confirm: spec.ConfirmManual, Window: long}
		},
	} {
		base, shop := fleetSpec(2), tenantSpec("shop", many("web", "small", 2)...)
		base.Pools = append(base.Pools, spec.Pool{Address: "pool.q", Name: "q", Type: spec.PoolDir, Path: "/q"})
		base.Buckets = []spec.Bucket{{Address: "bucket.b", Name: "b", Endpoint: "https://localhost", Bucket: "far"}}
		shop.Instances[0].Pool, shop.Instances[1].Pool = "pool.p", "pool.p"
		w := newTestFleet(t, base)
		w.converge(base)
		ask(shop, 0)
		wantOverQuota(t, w.plan(shop, plan.Options{}), text)
		w.withQuota(base, all)
		w.approve(shop, plan.Options{})
		w.approve(base, plan.Options{})
		if p := w.approve(shop, plan.Options{}); p.Blocked() != nil || !warnsOf(p, text) {
			t.Errorf("%s, which the stack has already: %+v, %+v", text, p.Errors, p.Warnings)
		}
		ask(shop, 1)
		wantOverQuota(t, w.plan(shop, plan.Options{}), text)
	}
}

func TestPrecacheNeedsConsentForPools(t *testing.T) {
	base, shop := fleetSpec(1), tenantSpec("shop")
	base.Pools = append(base.Pools, spec.Pool{Address: "pool.q", Name: "q", Type: spec.PoolDir, Path: "/q"})
	shop.Images = []spec.Image{{Address: "shop/image.own", Name: "own", Location: "https://example.com/own.raw",
		Precache: &spec.Precache{Pools: []spec.Address{"pool.q"}}}}
	w := newTestFleet(t, base)
	w.addPool("/q")
	w.converge(base)
	wantOverQuota(t, w.plan(shop, plan.Options{}), "is precached in pool.q")
	shop.Images[0].Precache.Pools = nil
	if p := w.plan(shop, plan.Options{}); len(p.Operations) != 1 || p.Operations[0].Pool.Path == "/q" {
		t.Errorf("without consent: %+v, %+v", p.Operations, p.Errors)
	}
	w.withQuota(base, spec.Quota{Stack: "shop", Pools: []spec.Address{"pool.q"}})
	if p := w.plan(shop, plan.Options{}); len(p.Operations) != 2 {
		t.Errorf("with consent: %+v, %+v", p.Operations, p.Errors)
	}
}

func TestBorrowedBlockIsAnnounced(t *testing.T) {
	w, base, shop := sharedFleet(t)
	w.withQuota(base, spec.Quota{Stack: "shop", Limits: limits{spec.QuotaShare: 1}})
	shop.Keypairs = []spec.Keypair{{Address: "shop/keypair.ops", Sharing: spec.Shared}}
	w.converge(shop)
	lab := tenantSpec("lab", inst("a", "small"))
	lab.Instances[0].Keypair = "shop/keypair.ops"
	for _, want := range []bool{true, false} {
		if p := w.converge(lab); warnsOf(p, "keypair.ops of stack shop") != want {
			t.Errorf("want a warning: %t, got %+v", want, p.Warnings)
		}
	}
}

func TestFullTrashRefusesOnlyNewDisks(t *testing.T) {
	w, base, _ := sharedFleet(t)
	w.withQuota(base, spec.Quota{Stack: "lab", Limits: limits{spec.QuotaTrash: 100}})
	lab := tenantSpec("lab", inst("a", "small"))
	withVolumes := func(names ...string) *spec.Spec {
		return edit(lab, func(s *spec.Spec) {
			for _, name := range names {
				s.Volumes = append(s.Volumes, spec.Volume{
					Address: spec.NewAddress("volume", name).In("lab"), Name: name, Size: 128,
					TrashRetention: time.Hour,
				})
			}
		})
	}
	w.converge(withVolumes("x", "y"))
	w.converge(withVolumes("x"))
	wantOverQuota(t, w.plan(withVolumes("x", "z"), plan.Options{}), "128 MiB in the trash")
	snapshot := plan.Options{Tenant: "lab", Asks: []plan.Ask{{Action: plan.AskSnapshot, Instance: "instance.a"}}}
	wantOverQuota(t, Compute(w.st, w.obs, w.now(), snapshot), "trash delete")
	if w.converge(lab); w.st.Trash.Len() != 2 {
		t.Errorf("the trash has %d entries", w.st.Trash.Len())
	}
	undelete := plan.Options{Asks: []plan.Ask{{Action: plan.AskUndelete, Instance: "volume.x"}}}
	if p := w.plan(withVolumes("x"), undelete); p.Blocked() != nil {
		t.Errorf("an undelete: %+v", p.Errors)
	}
	w.converge(tenantSpec("ci", many("web", "small", 3)...))
}

func TestQuotaOfSpecSize(t *testing.T) {
	w, base, shop := sharedFleet(t)
	shop.Keypairs = []spec.Keypair{{Address: "shop/keypair.k", PublicKey: strings.Repeat("x", 4<<20)}}
	wantOverQuota(t, w.plan(shop, plan.Options{}), "5 MiB, and its quota of spec_size is 4 MiB")
	w.withQuota(base, spec.Quota{Stack: "shop", Limits: limits{spec.QuotaSpecSize: 5}})
	w.converge(shop)
	w.withQuota(base)
	w.converge(edit(shop, func(s *spec.Spec) { s.Instances[0].State = spec.Stopped }))
}

func TestDrainOverrulesTenants(t *testing.T) {
	group := func(policy spec.Policy) func(*spec.Spec) {
		return func(s *spec.Spec) {
			s.Groups = []spec.ServerGroup{{Address: "shop/server_group.g", Name: "g", Policy: policy}}
			s.Instances[0].Group, s.Instances[1].Group = s.Groups[0].Address, s.Groups[0].Address
		}
	}
	for name, hold := range map[string]func(*spec.Spec){
		"host":          func(s *spec.Spec) { s.Instances[0].Host = "host.h1" },
		"zone":          func(s *spec.Spec) { s.Instances[0].Zone = "zone.az1" },
		"affinity":      group(spec.Affinity),
		"anti-affinity": group(spec.AntiAffinity),
		"apart":         func(s *spec.Spec) { s.Instances[0].DifferentHost = []spec.Address{s.Instances[1].Address} },
		"suspended":     func(s *spec.Spec) { s.Instances[0].State = spec.Suspended },
		"rescued":       func(s *spec.Spec) { s.Instances[0].State = spec.Rescued },
		"unconfirmed": func(s *spec.Spec) {
			s.Instances[0].Flavor = "flavor.two"
			s.Instances[0].Resize = &spec.Resize{Confirm: spec.ConfirmManual, Window: time.Hour}
		},
	} {
		t.Run(name, func(t *testing.T) {
			base, shop := fleetSpec(2), tenantSpec("shop", many("web", "small", 2)...)
			base.Pools[0].Shared, base.Hosts[0].Zone = false, "zone.az1"
			w := newTestFleet(t, base)
			w.converge(base)
			if name != "affinity" { // A running group isn't brought together.
				w.converge(shop)
			}
			hold(shop)
			w.converge(shop)
			shop.Instances[0].Locked = "mine"
			w.converge(shop)
			from := w.at("shop/instance.web[0]")
			drained := edit(base, func(s *spec.Spec) { spec.NewIndex(s).Hosts[from].Mode = spec.ModeDrain })
			for _, hopeless := range []func(*spec.Spec){
				func(s *spec.Spec) { s.Quotas = []spec.Quota{{Stack: "shop", Limits: limits{spec.QuotaHoldHosts: 1}}} },
				func(s *spec.Spec) { s.Hosts[0].Mode, s.Hosts[1].Mode = spec.ModeDrain, spec.ModeDrain },
			} {
				s := edit(drained, hopeless)
				if p := w.plan(s, plan.Options{}); len(p.Errors) == 0 || len(p.Operations) > 0 ||
					strings.Contains(fmt.Sprint(p.Errors), "hold_hosts") != (s.Quotas != nil) {
					t.Errorf("a drain that can't succeed: %q, %+v", subjects(p), p.Errors)
				}
			}
			if Judge(w.plan(drained, plan.Options{}), Policy{}).Auto {
				t.Error("the drain needs no approval")
			}
			if p := w.approve(drained, plan.Options{}); len(p.Errors) > 0 || !warnsOf(p, "against the wishes") {
				t.Fatalf("%+v, %+v", p.Errors, p.Warnings)
			}
			if p := w.plan(base, plan.Options{}); len(p.Cancel) != len(w.pending()) {
				t.Errorf("taking the drain back withdraws %q of %q", p.Cancel, w.pending())
			}
			for _, o := range []plan.Options{{Tenant: "shop"}, {Unasked: true}} {
				if p := Compute(w.st, w.obs, w.now(), o); len(p.Cancel) > 0 {
					t.Errorf("%+v withdraws %q", o, p.Cancel)
				}
			}
			if w.run(); len(w.st.Residents(from)) > 0 {
				t.Errorf("%s keeps %s", from, w.st.Residents(from))
			}
			shop.Instances[0].Locked = ""
			if p := w.plan(shop, plan.Options{}); (name == "host" || name == "zone") &&
				(len(p.Unplaced)+len(p.Errors) > 0 || !warnsOf(p, "is out of service")) {
				t.Errorf("the tenant's plan during the drain: %+v, %+v, %+v", p.Unplaced, p.Errors, p.Warnings)
			}
			w.converge(base)
			w.converge(shop)
		})
	}
}

func TestDrainTellsWhatTenantsHaveDoneMeanwhile(t *testing.T) {
	w, base, shop := sharedFleet(t)
	from := w.at("shop/instance.web[0]")
	drained := edit(base, func(s *spec.Spec) { spec.NewIndex(s).Hosts[from].Mode = spec.ModeDrain })
	seen := w.plan(drained, plan.Options{})
	shop.Instances[0].Host = from
	if w.converge(shop); w.plan(drained, plan.Options{}).Digest == seen.Digest {
		t.Error("the approval of an ordinary drain would overrule the pin")
	}
	shop.Instances[0].State = spec.Stopped
	w.approve(shop, plan.Options{})
	if p := w.plan(drained, plan.Options{}); !warnsOf(p, "shop/instance.web[0] stays on") {
		t.Errorf("a busy guest is passed over in silence: %+v", p.Warnings)
	}
}
