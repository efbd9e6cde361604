package export_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/export"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

var hostile = []string{
	"web", "web", "Web", "web-2", "x-00000001", "debian", "", " ", "${", "$${", "$$${x}", "%{if}", "%%{", `"`, `\`,
	"\n", "\r\n", "*/ }", "é", "e\u0301", "服务器", "😀", "\u202e", "\x00", "\ufeff", "7", "-", "no", "https://u:p@h/",
	strings.Repeat("long", 20),
}

func hostileText(r *rand.Rand) (text string) {
	for range 1 + r.IntN(2)*r.IntN(3) {
		text += pick(r, hostile)
	}
	return text
}

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

func gzipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = w.Write([]byte(text))
	_ = w.Close()
	return b.String()
}

// randomBlocks makes two of each kind of block that servers refer to.
func randomBlocks(f *fleet, r *rand.Rand) map[string][]spec.Address {
	made := map[string][]spec.Address{"flavor": {tiny, tiny, huge}, "image": {debian}}
	for i := range 10 {
		p := f.put([]string{"flavor", "image", "keypair", "server_group", "security_group"}[i/2], hostileText(r))
		a, name := p.Address, pick(r, []string{p.Address.Label(), p.Name})
		switch b := &p.Block; a.Kind() {
		case "flavor":
			b.Flavor = &spec.Flavor{
				Address: a, Name: name, VCPUs: 1, RAM: 300, Disk: 2048,
				Sharing:    pick(r, []spec.Sharing{"", spec.Shared}),
				ExtraSpecs: map[string]string{"own:" + hostileText(r): hostileText(r)},
			}
		case "image":
			b.Image = &spec.Image{
				Address: a, Name: name, Location: fmt.Sprint("https://example.org/", i), Format: "qcow2",
				Checksum: "sha256:" + strings.Repeat(fmt.Sprint(i), 64),
			}
		case "keypair":
			b.Keypair = &spec.Keypair{Address: a, Name: name, PublicKey: fmt.Sprint("ssh-ed25519  AAAA", i, " ${me}")}
		case "server_group":
			b.Group = &spec.ServerGroup{Address: a, Name: name, Policy: spec.SoftAntiAffinity}
		default:
			b.SecurityGroup = &spec.SecurityGroup{Address: a, Name: name, Description: hostileText(r)}
			b.SecurityGroup.Rules = []spec.SecurityRule{
				{Direction: spec.Ingress, Protocol: "tcp", FirstPort: 22, LastPort: 22 + i%2, CIDR: "10.0.0.0/8"},
				{Direction: spec.Egress}, {Direction: spec.Ingress, Protocol: "icmp"},
			}[:r.IntN(4)]
			for _, remote := range append([]spec.Address{a}, made[a.Kind()]...) {
				b.SecurityGroup.Rules = append(b.SecurityGroup.Rules,
					spec.SecurityRule{Direction: spec.Ingress, Protocol: "112", CIDR: "0.0.0.0/0", Group: remote})
			}
		}
		f.want(p)
		made[a.Kind()] = append(made[a.Kind()], a)
	}
	return made
}

func randomServer(f *fleet, r *rand.Rand, made map[string][]spec.Address) state.Put {
	p := f.server(hostileText(r))
	p.Attributes = map[string]string{hostileText(r): hostileText(r)}
	in := p.Block.Instance
	in.Flavor, in.Image, in.Keypair = pick(r, made["flavor"]), pick(r, made["image"]), pick(r, made["keypair"])
	in.Group, in.SecurityGroups = pick(r, made["server_group"]), made["security_group"][:r.IntN(3)]
	in.Metadata = map[string]string{"k" + hostileText(r): hostileText(r), "k" + hostileText(r): hostileText(r)}
	in.UserData = f.key.Seal(pick(r, []string{
		"#!/bin/sh\n" + hostileText(r), "\xff\xfe\x00", gzipped("#!/bin/true"), "same",
	}))
	in.Host = pick(r, []spec.Address{"", "", `host.kvm["a"]`})
	if servers := made["instance"]; len(servers) > 0 && r.IntN(3) == 0 {
		in.DifferentHost = servers[:1]
	}
	if r.IntN(3) == 0 {
		v := f.put("volume", hostileText(r))
		v.Task, v.Block.Volume = "creating", &spec.Volume{
			Address: v.Address, Name: v.Address.Label(), Size: 1024, Pool: "pool.vms",
		}
		f.want(v)
		in.Attach = []spec.Attach{{Volume: v.Address}}
	}
	f.want(p)
	return p
}

// randomStack makes servers, and does to them what clients do.
func randomStack(f *fleet, r *rand.Rand) {
	made := randomBlocks(f, r)
	for range 6 {
		a := randomServer(f, r, made).Address
		if !f.rec.State().Exists(a) {
			continue
		}
		p := f.edit(a)
		in := *p.Block.Instance
		p.Block.Instance = &in
		switch r.IntN(6) {
		case 0:
			f.delete(a)
			continue
		case 1:
			in.Locked = "x" + hostileText(r)
		case 2:
			in.Locked = pick(r, []string{"no", " ", "True"})
		default:
			p.Task, in.State = "updating", pick(r, []spec.Power{spec.Stopped, spec.Paused, spec.Shelved, spec.Rescued})
		}
		f.want(p)
		made["instance"] = append(made["instance"], a)
	}
	f.delete(made["keypair"][0])
	f.delete(made["image"][1])
}

func TestRoundTrip(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t)
				randomStack(f, rand.New(rand.NewPCG(seed, 0)))
				names, guests := f.names(), guestsOf(f.rec.State())
				f.handOver()
				if now := f.names(); !maps.Equal(now, names) {
					t.Errorf("clients see %q, and saw %q", now, names)
				}
				if now := guestsOf(f.rec.State()); !maps.Equal(now, guests) {
					t.Errorf("the guests are %v, and were %v", now, guests)
				}
			})
		})
	}
}

// guestsOf describes what no export may change.
func guestsOf(st state.State) map[string]string {
	all := map[string]string{}
	for _, in := range st.Instances.All() {
		rules := slices.Sorted(slices.Values(slices.Concat(in.Security.Rules, in.Security.MemberRules)))
		all[in.UUID] = fmt.Sprint(in.Host, in.Domain, in.Size, in.NICs, in.Security.Closed, in.Security.Unsure, rules,
			in.ImageDigest, len(in.Disks))
	}
	return all
}

func TestFilesAreReadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		first, second, failed := f.server("Café Web"), f.server("cafe web"), f.server("big")
		first.Attributes = map[string]string{"description": "the\nshop"}
		first.Block.Instance.UserData = f.key.Seal("#!/bin/sh\r\n")
		failed.Block.Instance.Flavor = huge
		f.want(first)
		f.want(second, failed)
		folder, read := f.handOver()
		for _, want := range []string{
			`# "description": "the\nshop"` + "\ninstance \"cafe-web\" {", `instance "cafe-web-2" {`,
			"from = instance.x-00000002\n  to   = instance.cafe-web-2",
			`instance "big" (` + failed.ID + ") is left out",
			"--- user-data/instance.cafe-web\n#!/bin/sh\r\n",
		} {
			if !strings.Contains(text(folder.Files), want) {
				t.Errorf("no %q in\n%s", want, text(folder.Files))
			}
		}
		if !bytes.Equal(read.Instances[0].UserData.HMAC, first.Block.Instance.UserData.HMAC) {
			t.Error("the user data has changed")
		}
	})
}

func TestHandOverRefusesWhatIsNotTheStack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		web := f.server("web")
		f.want(web)
		old, edited := f.export(), f.load(f.export().Files)
		edited.Instances[0].State = spec.Stopped
		handOver := func(now *export.Folder, read *spec.Spec) string {
			return codeOf(now.HandOver(t.Context(), f.propose, old.Version, read, state.HandOver{}))
		}
		if got := handOver(old, edited); got != wire.CodeInvalid {
			t.Errorf("an edited folder: %s", got)
		}
		f.want(f.edit(web.Address))
		if got := handOver(f.export(), nil); got != wire.CodeStale {
			t.Errorf("an edit before the request: %s", got)
		}
		if got := handOver(old, nil); got != string(state.Stale) {
			t.Errorf("an edit during the request: %s", got)
		}
		f.stop()
		f.must(f.commit(f.server("db")))
		_, err := export.Build(f.rec.State(), &observed.Fleet{}, "shop", f)
		if codeOf(err) != string(state.NotReady) || !f.rec.State().OwnedByAPI("shop") {
			t.Errorf("work under way: %v", err)
		}
	})
}

func codeOf(err error) string {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e.Code
	} else if refused, ok := errors.AsType[*state.Refusal](err); ok {
		return string(refused.Code)
	}
	return fmt.Sprint(err)
}

func TestObjectsFollowTheirBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		web, db, key := f.server("web"), f.server("db"), f.put("keypair", "ann")
		key.Block.Keypair = &spec.Keypair{Address: key.Address, Name: "ann", PublicKey: "ssh-ed25519 AAAA"}
		f.want(web, db, key)
		_, read := f.handOver()
		if err := f.commit(f.edit("shop/instance.web")); codeOf(err) != string(state.WrongOwner) {
			t.Errorf("a client's edit: %v", err)
		}
		next := *read
		next.Instances, next.Keypairs = slices.Clone(read.Instances[:1]), slices.Clone(read.Keypairs)
		next.Instances[0].Address, next.Keypairs[0].Address = "shop/instance.www[0]", "shop/keypair.ops"
		next.Moved = []spec.Moved{{From: "shop/instance.web", To: "shop/instance.www[0]"}}
		f.apply(&next)
		got := map[spec.Address]string{}
		for o := range f.rec.State().ObjectsOf("shop", "") {
			got[o.Address] = o.ID
		}
		want := map[spec.Address]string{"shop/instance.www[0]": web.ID, "shop/keypair.ops": key.ID}
		if !maps.Equal(got, want) {
			t.Errorf("the objects are %v, want %v", got, want)
		}
	})
}

func TestExportAfterALostRecord(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t)
				randomStack(f, rand.New(rand.NewPCG(seed, 1)))
				f.want(f.server("last"))
				f.stop()
				f.start()
				f.must(f.ctl.Takeover(t.Context(), f.hosts(), nil, "test"))
				guests := guestsOf(f.rec.State())
				f.apply(f.hosts())
				f.handOver()
				if now := guestsOf(f.rec.State()); len(now) == 0 || !maps.Equal(now, guests) {
					t.Errorf("the guests are %v, and were %v", now, guests)
				}
			})
		})
	}
}

func TestShelvedServerThatWasFoundKeepsItsConfigDrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		web := f.server("web")
		f.want(web, f.server("db"))
		p := f.edit(web.Address)
		p.Task, p.Block.Instance = state.TaskShelve, new(*p.Block.Instance)
		p.Block.Instance.State = spec.Shelved
		f.want(p)
		f.stop()
		f.start()
		f.must(f.ctl.Takeover(t.Context(), f.hosts(), nil, "test"))
		f.apply(f.hosts())
		found := f.export().Spec.Instances
		if len(found) != 2 {
			t.Fatalf("the export has %d instances, want 2", len(found))
		}
		for _, in := range found {
			if in.ConfigDrive.Type == spec.NoConfigDrive {
				t.Errorf("%s, which is %s, has lost its config drive", in.Address, in.State)
			}
		}
	})
}

func TestDeletedServerIsResealedAndRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		web, db, other := f.server("web"), f.server("db"), f.key.Seal("stands for another key")
		web.Block.Instance.UserData, db.Block.Instance.UserData = f.key.Seal("text"), f.key.Seal("text")
		f.want(web, db)
		guests := guestsOf(f.rec.State())
		f.delete(web.Address)
		f.must(f.propose(t.Context(), state.Command{Reseal: &state.Reseal{
			Secrets: []state.Resealed{{Was: web.Block.Instance.UserData.HMAC, Now: other}},
		}}))
		p, refused := f.rec.State().RestorePut(web.ID)
		if refused != nil {
			t.Fatal(refused)
		}
		f.want(p)
		st := f.rec.State()
		if o, _ := st.Objects.Get(string(web.Address)); o.Fault != nil {
			t.Fatalf("%+v", o.Fault)
		}
		if now := guestsOf(st); !maps.Equal(now, guests) || st.Trash.Len() > 0 || f.names()[web.ID] != "web" {
			t.Errorf("the guests are %v, and were %v", now, guests)
		}
		for _, in := range st.Part("shop").Instances {
			if !bytes.Equal(in.UserData.Sealed, other.Sealed) {
				t.Errorf("%s has the old secret", in.Address)
			}
		}
	})
}

func TestPasswordsAreLeftOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		sealed, item := f.server("sealed"), f.server("item")
		sealed.Block.Instance.AdminPass = f.key.Seal("hunter2")
		item.Block.Instance.Metadata = map[string]string{spec.AdminPassKey: "hunter2"}
		f.want(sealed, item)
		folder, _ := f.handOver()
		if all := text(folder.Files); strings.Contains(all, "hunter2") || strings.Contains(all, "(sensitive)") {
			t.Errorf("the files have a password or its placeholder:\n%s", all)
		}
	})
}
