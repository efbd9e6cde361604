package hardware

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// trial is a host with the guests that try to join it, one after the other.
type trial struct {
	Topology *Topology
	Config   Config
	Ratios   Ratios
	Aliases  []Alias
	Guests   []*trialGuest
}

type trialGuest struct {
	VCPUs         int
	RAM           int64
	Flavor, Image map[string]string
	Assignment    *Assignment

	needs  *Needs
	err    error
	reason string
}

var testAliases = []Alias{
	{Name: "gpu", Vendor: "10de", Product: "0001", Type: TypePCI},
	{Name: "gpu", Vendor: "10de", Product: "0002", Type: TypePCI},
	{Name: "vf", Vendor: "8086", Policy: NUMARequired},
	{Name: "pf", Vendor: "8086", Type: TypePF, Policy: NUMASocket},
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func randomHost(r *rand.Rand) *trial {
	h := &trial{Topology: &Topology{}, Aliases: testAliases, Ratios: Ratios{pick(r, 1, 1.5, 4), pick(r, 1, 1.5)}}
	h.Config.DeviceSpecs = []DeviceSpec{{Vendor: "10de"}, {Vendor: "8086"}}
	cells, threads, partitioned, next := pick(r, 1, 2, 2, 3, 4, 4), pick(r, 1, 2, 2, 4), r.IntN(8) > 0, 0
	for id := range cells {
		small, pages2M, pages1G := pick[int64](r, 1024, 2048, 6144), 512*r.Int64N(4), r.Int64N(3)
		cell := Cell{ID: id, Socket: id / 2, MemoryMiB: small + 2*pages2M + 1024*pages1G,
			Pages: []PagePool{{4, small << 8, 0}, {2 << 10, pages2M, 0}, {1 << 20, pages1G, 0}}[:pick(r, 2, 3, 3)]}
		for range 2 + r.IntN(12/threads) {
			cell.Cores, next = append(cell.Cores, span(next, threads)), next+threads
		}
		h.Topology.Cells = append(h.Topology.Cells, cell)
		if r.IntN(4) == 0 {
			h.Config.ReservedPages = append(h.Config.ReservedPages, ReservedPages{id, 2 << 10, pick(r, 1, 256)})
		}
	}
	for cpu := 0; partitioned && cpu < next; cpu++ {
		dedicated, shared := &h.Config.DedicatedSet, &h.Config.SharedSet
		set := pick(r, dedicated, dedicated, dedicated, dedicated, shared, shared, shared, new(CPUSet))
		*set = append(*set, cpu)
	}
	for i := range r.IntN(14) {
		k := pick(r, PCIKind{"10de", "0001", TypePCI}, PCIKind{"10de", "0002", TypePCI},
			PCIKind{"10de", "0003", TypePCI}, PCIKind{"8086", "0004", TypeVF}, PCIKind{"8086", "0005", TypePF})
		h.Topology.Devices = append(h.Topology.Devices, Device{Address: fmt.Sprintf("0000:%02x:00.0", i),
			Vendor: k.Vendor, Product: k.Product, Type: k.Type, Cell: r.IntN(cells+1) - 1, IOMMUGroup: i})
	}
	return h
}

// randomGuest returns a request that is mostly valid, or that with a few arbitrary settings.
func randomGuest(r *rand.Rand) *trialGuest {
	cells := pick(r, 1, 1, 1, 2, 2, 3)
	g := &trialGuest{VCPUs: cells * (1 + r.IntN(4)), RAM: int64(cells * pick(r, 255, 512, 512, 1024, 1024, 2048)),
		Flavor: map[string]string{}, Image: map[string]string{}}
	set := func(name string, values ...string) {
		if value := pick(r, values...); value != "" && r.IntN(6) == 0 {
			g.Image["hw_"+name] = value
		} else if value != "" {
			g.Flavor["hw:"+name] = value
		}
	}
	if cells > 1 || r.IntN(3) == 0 {
		set("numa_nodes", fmt.Sprint(cells))
	}
	if cells == 2 && r.IntN(2) == 0 {
		into, cut := pick(r, "hw:", "hw:", "hw_"), r.IntN(g.VCPUs-1)
		values := map[string]map[string]string{"hw:": g.Flavor, "hw_": g.Image}[into]
		values[into+"numa_cpus.0"] = fmt.Sprintf("0-%d,^0-%d", g.VCPUs-1, cut)
		values[into+"numa_cpus.1"] = fmt.Sprint("0-", cut)
		values[into+"numa_mem.0"], values[into+"numa_mem.1"] = fmt.Sprint(g.RAM/4), fmt.Sprint(g.RAM-g.RAM/4)
		if r.IntN(3) == 0 {
			set(pick(r, "numa_cpus.0", "numa_mem.0"), "1", "9", "0-1", "x")
		}
	}
	policy := pick(r, "", "shared", "dedicated", "dedicated", "mixed")
	if set("cpu_policy", policy); policy == "mixed" {
		g.Flavor["hw:cpu_dedicated_mask"] = pick(r, "^0", "^0", "1-2", "0,3", "^1,^2")
	}
	if policy == "dedicated" || policy == "mixed" {
		set("cpu_thread_policy", "", "", "prefer", "isolate", "require", "require")
		set("emulator_threads_policy", "", "share", "isolate")
	}
	if r.IntN(2) == 0 {
		g.Flavor["hw:mem_page_size"] = pick(r, "small", "large", "large", "any", "any", "4", "2048", "2MB", "1GiB")
	}
	if r.IntN(3) == 0 {
		g.Flavor[AliasKey] = pick(r, "gpu:1", "gpu:1", "gpu:2", "gpu:1,gpu:1", "pf:1", "gpu:1, vf:1", "fpga:1")
		if g.Flavor[AliasKey] != "gpu:1, vf:1" { // Nova counts physical functions as near, and drops them later.
			set("pci_numa_affinity_policy", "", "required", "legacy", "socket", "preferred")
			set("pci_numa_affinity_policy", "", "", "", "required")
		}
	}
	for range pick(r, 0, 0, 0, 1, 3) {
		odd := pick(r, []string{"cpu_policy", "shared", "dedicated", "mixed", "Dedicated"},
			[]string{"cpu_thread_policy", "prefer", "isolate", "require", "no"},
			[]string{"emulator_threads_policy", "isolate", "no"}, []string{"cpu_dedicated_mask", "0", "3-1"},
			[]string{"mem_page_size", "small", "large", "2MB", "2M"}, []string{"numa_nodes", "2", "3", "-1", "x"})
		if set(odd[0], odd[1:]...); r.IntN(2) == 0 {
			g.Image["hw_"+odd[0]] = pick(r, odd[1:]...)
		}
	}
	return g
}

// differsOnPurpose reports whether a guest falls under "Hardware" in docs/reference/openstack.md.
func (g *trialGuest) differsOnPurpose() bool {
	return !Asks(g.Flavor, g.Image) && g.Flavor["hw:mem_page_size"]+g.Image["hw_mem_page_size"] != "" ||
		g.needs.PinnedVCPUs() > 0 &&
			slices.ContainsFunc(g.needs.Cells, func(c GuestCell) bool { return c.Dedicated == nil })
}

// runTrial fills a random host, and checks what must hold whatever Nova says.
func runTrial(t *testing.T, seed uint64) *trial {
	r := rand.New(rand.NewPCG(seed, 0))
	h := randomHost(r)
	offer := NewOffer(h.Topology, h.Config)
	var taken []*Assignment
	for len(h.Guests) < 12 {
		g := randomGuest(r)
		g.needs, g.err = Parse(g.VCPUs, g.RAM, g.Flavor, g.Image, h.Aliases)
		if g.differsOnPurpose() {
			continue
		}
		g.Assignment, g.reason = Fit(offer, taken, g.needs, h.Ratios)
		if g.needs != nil && (g.Assignment == nil) == (g.reason == "") {
			t.Errorf("seed %d: %v with the reason %q", seed, g.Assignment, g.reason)
		}
		var stored *Assignment
		if text, _ := json.Marshal(g.Assignment); json.Unmarshal(text, &stored) != nil || !stored.Equal(g.Assignment) {
			t.Errorf("seed %d: %s changes when it is stored", seed, text)
		}
		h.Guests, taken = append(h.Guests, g), append(taken, g.Assignment)
	}
	for i, a := range taken {
		if reason := Conflict(offer, slices.Concat(taken[:i], taken[i+1:]), a); reason != "" {
			t.Errorf("seed %d: %v: %s", seed, a, reason)
		}
	}
	return h
}

func TestAssignmentsDontConflict(t *testing.T) {
	for seed := range uint64(200) {
		runTrial(t, ^seed)
	}
}

type novaVerdict struct {
	Error, Objection string // to the request, and to our assignment
	Needs            *Needs
	Fits             bool
	// Nova's search writes ids and page sizes into the request, and so a failed order of cells can spoil the next.
	// Retried is set if it disagreed with us. Fits is then Nova's verdict with a fresh request for each order.
	Retried bool
}

func TestSameVerdictsAsNova(t *testing.T) {
	tier.Of(t, tier.All)
	if exec.CommandContext(t.Context(), "testdata/nova", "there").Run() != nil {
		tooltest.Missing(t, "Nova", "install-ci")
	}
	var trials []*trial
	var in, out bytes.Buffer
	for seed := range uint64(500) {
		trials = append(trials, runTrial(t, seed))
		if err := json.NewEncoder(&in).Encode(trials[seed]); err != nil {
			t.Fatal(err)
		}
	}
	nova := exec.CommandContext(t.Context(), "testdata/nova")
	nova.Stdin, nova.Stdout, nova.Stderr = &in, &out, t.Output()
	if err := nova.Run(); err != nil {
		t.Fatal(err)
	}
	verdicts, seen := json.NewDecoder(&out), map[string]int{}
	for seed, h := range trials {
		for _, g := range h.Guests {
			var v novaVerdict
			if err := verdicts.Decode(&v); err != nil {
				t.Fatal(err)
			}
			if (g.err != nil) != (v.Error != "") || !g.needs.Equal(v.Needs) || v.Objection != "" ||
				g.err == nil && v.Fits != (g.reason == "") {
				t.Fatalf("seed %d: %+v\nwe: %v, %+v\nNova: %+v, %+v", seed, g, g.err, g.needs, v, v.Needs)
			}
			for outcome, is := range map[string]bool{
				"invalid": g.err != nil, "fits": g.Assignment != nil, "no room": g.reason != "", "retried": v.Retried,
				"pinned": g.Assignment.HeldCPUs() != nil, "huge pages": g.Assignment.HugeMiB() > 0,
				"devices": g.Assignment.Asked().HasDevices(), "cells": g.Assignment != nil && len(g.needs.Cells) > 1,
			} {
				if is {
					seen[outcome]++
				}
			}
		}
	}
	t.Log(seen)
	if min(seen["invalid"], seen["fits"], seen["no room"]) < 1000 || seen["retried"] > 60 ||
		min(seen["pinned"], seen["huge pages"], seen["devices"], seen["cells"]) < 200 {
		t.Error("the trials are too one-sided, or too many were retried")
	}
}
