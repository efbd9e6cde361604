package hardware

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

var noOvercommit = Ratios{1, 1}

// parseWords parses settings such as "hw:numa_nodes=2 hw_cpu_policy=dedicated".
func parseWords(vcpus int, mib int64, words string) (*Needs, error) {
	values := map[string]string{}
	for word := range strings.FieldsSeq(words) {
		key, value, _ := strings.Cut(word, "=")
		values[key] = value
	}
	return Parse(vcpus, mib, values, values, testAliases)
}

// fitWords fits a guest with 2 GiB, and also returns the assignment or the reason as text.
func fitWords(t *testing.T, o *Offer, vcpus int, words string, taken ...*Assignment) (*Assignment, string) {
	t.Helper()
	needs, err := parseWords(vcpus, 2048, words)
	if err != nil {
		t.Fatal(err)
	}
	a, reason := Fit(o, taken, needs, noOvercommit)
	if a != nil {
		return a, fmt.Sprintf("%v, emulator %v", a, a.Emulator)
	}
	return nil, reason
}

// twoCells returns a host with 8 CPUs and 2 GiB of huge pages in each cell, and a GPU in the second.
func twoCells(edits ...func(*Topology, *Config)) *Offer {
	c := Config{DedicatedSet: span(2, 6).Union(span(10, 6)), SharedSet: CPUSet{0, 1, 8, 9},
		DeviceSpecs: []DeviceSpec{{"0000:81:00.0", "10de", "0001"}}}
	topology := Simulate(16, 16<<10, Shape{Cells: 2, Threads: 2, Pages2M: 2048}, c)
	for _, edit := range edits {
		edit(topology, &c)
	}
	return NewOffer(topology, c)
}

func expect(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

const (
	pinned = "hw:cpu_policy=dedicated "
	oneGPU = AliasKey + "=gpu:1 "
)

func TestSettingsOfOlderFleetsAskForNothing(t *testing.T) {
	const words = "hw:cpu_policy=Shared hw:mem_page_size=small hw_mem_page_size=any hw:emulator_threads_policy=share"
	if needs, err := parseWords(2, 512, words); needs != nil || err != nil {
		t.Error(needs, err)
	}
}

func TestParseRefuses(t *testing.T) {
	for words, want := range map[string]string{
		"hw:numa_cpus.0=0-1 hw:numa_mem.0=512":                 "need hw:numa_nodes",
		"hw:numa_nodes=1 hw:numa_cpus.1=0-1 hw:numa_mem.1=512": "each N from 0",

		"hw:numa_nodes=64":             "need a vCPU each",
		"hw:numa_nodes=129":            "from 1 to 128",
		"hw:numa_cpus.0=0-99999999999": "no number or range",
		"hw:mem_page_size=0":           "a size such as",
		AliasKey + "=gpu:60,vf:5":      "1 to 64 devices",

		pinned + "hw:cpu_thread_policy=prefer trait:HW_CPU_HYPERTHREADING=required": "can't be combined",
	} {
		_, err := parseWords(2, 512, words)
		expect(t, fmt.Sprint(err), want)
	}
}

func TestFit(t *testing.T) {
	for _, c := range []struct {
		vcpus       int
		words, want string
	}{
		{4, pinned, "NUMA cell 0 (CPUs 2-5), emulator 2-5"},
		{3, pinned + "hw:emulator_threads_policy=isolate", "(CPUs 2-5), emulator 5"},
		{2, pinned + "hw:emulator_threads_policy=share", "(CPUs 2-3), emulator 0-1,8-9"},
		{2, pinned + oneGPU + "hw:mem_page_size=any", "NUMA cell 1 (CPUs 10-11, 2MiB pages), PCI 0000:81:00.0"},
		{4, "hw:cpu_policy=mixed hw:cpu_dedicated_mask=^0-1 hw:numa_nodes=2",
			"NUMA cell 0 (shared CPUs 0-1), NUMA cell 1 (CPUs 10-11)"},
		{8, pinned, "NUMA cell 0 has 6 of 6 dedicated CPUs free, needs 8; NUMA cell 1 has"},
		{2, "hw:mem_page_size=1GB", "NUMA cell 0 has no pages of 1GiB"},
		{2, AliasKey + "=gpu:2", `1 of 1 PCI devices of alias "gpu" are free, needs 2`},
	} {
		_, got := fitWords(t, twoCells(), c.vcpus, c.words)
		expect(t, got, c.want)
	}
}

// What a host no longer offers is neither assigned nor accepted.
func TestChangedHost(t *testing.T) {
	const words = pinned + oneGPU + "hw:mem_page_size=large"
	a, _ := fitWords(t, twoCells(), 6, words)
	expect(t, Conflict(nil, []*Assignment{a}, a), "another guest holds the CPUs 10-15")
	expect(t, Conflict(nil, nil, &Assignment{Needs: a.Needs}), incomplete)
	for want, edit := range map[string]func(*Topology, *Config){
		"foreign domain pinned to the CPUs 11": func(t *Topology, _ *Config) { t.ForeignCPUs = CPUSet{11} },
		"1023 pages of 2MiB free, needs 1024":  func(t *Topology, _ *Config) { t.Cells[1].Pages[1].Foreign = 1 },
		"another guest holds PCI device":       func(t *Topology, _ *Config) { t.Devices[0].Foreign = true },
		"no PCI device 0000:81:00.0":           func(t *Topology, _ *Config) { t.Devices[0].Product = "ffff" },
		"no NUMA cell 1":                       func(t *Topology, _ *Config) { t.Cells = t.Cells[:1] },
		"that a device_spec lists":             func(_ *Topology, c *Config) { c.DeviceSpecs = []DeviceSpec{{}} },
		"CPUs 15 in cpu_dedicated_set":         func(_ *Topology, c *Config) { c.DedicatedSet = span(10, 5) },
	} {
		expect(t, Conflict(twoCells(edit), nil, a), want)
		if again, _ := fitWords(t, twoCells(edit), 6, words); again != nil {
			t.Errorf("%s: got %v", want, again)
		}
	}
}

func TestDevicesThatGoTogether(t *testing.T) {
	o := NewOffer(&Topology{Devices: []Device{
		{Address: "0000:01:00.0", Vendor: "10de", Product: "0001", Type: TypePCI, IOMMUGroup: 1},
		{Address: "0000:01:00.1", Vendor: "10de", Product: "0001", Type: TypePCI, IOMMUGroup: 1},
		{Address: "0000:01:00.2", Vendor: "10de", Product: "0001", Type: TypePCI, IOMMUGroup: Unknown},
		{Address: "0000:02:00.0", Vendor: "8086", Type: TypePF, IOMMUGroup: 2},
		{Address: "0000:02:10.0", Vendor: "8086", Type: TypeVF, IOMMUGroup: 3, Parent: "0000:02:00.0"},
		{Address: "0000:02:10.1", Vendor: "8086", Type: TypeVF, IOMMUGroup: 4, Parent: "0000:02:00.0"},
		{Address: "0000:03:00.0", Vendor: "8086", Type: TypePF, IOMMUGroup: 5}, // not listed
	}}, Config{DeviceSpecs: []DeviceSpec{{Address: "*:01:00.*"}, {Address: "0000:02:00.0"}}})
	for guests, want := range map[string]int{
		"gpu:2": 1, "gpu:3": 0, "gpu:1 gpu:1": 1, "vf:1 vf:1 vf:1": 2, "vf:1 pf:1": 1, "pf:1 vf:1": 1, "pf:1,vf:1": 0,
	} {
		var taken []*Assignment
		for request := range strings.FieldsSeq(guests) {
			if a, _ := fitWords(t, o, 1, AliasKey+"="+request, taken...); a != nil {
				taken = append(taken, a)
			}
		}
		if len(taken) != want {
			t.Errorf("%s: got %v, want %d guests", guests, taken, want)
		}
	}
}

func TestLiveMoveKeepsPageSize(t *testing.T) {
	const words = pinned + "hw:mem_page_size=any"
	plain := twoCells(func(t *Topology, _ *Config) { t.Cells[0].Pages, t.Cells[1].Pages = nil, nil })
	huge, _ := fitWords(t, twoCells(), 2, words)
	_, reason := FitLive(plain, nil, huge, noOvercommit)
	expect(t, reason, "no pages of 2MiB")
	small, _ := fitWords(t, plain, 2, words)
	moved, _ := FitLive(twoCells(), []*Assignment{small}, small, noOvercommit)
	expect(t, moved.String(), "(CPUs 4-5)")
}

func TestUnionCountsAGuestOnce(t *testing.T) {
	before, _ := fitWords(t, twoCells(), 2, pinned+oneGPU+"hw:mem_page_size=large")
	after, _ := fitWords(t, twoCells(), 4, pinned+oneGPU+"hw:mem_page_size=large")
	both := Union(after, before)
	if both.String() != after.String() || both.HugeMiB() != 2048 || !Union(both, after).Equal(both) {
		t.Errorf("%v with %d MiB", both, both.HugeMiB())
	}
}

// A search through the orders, or through all sets, of these cells would never end.
func TestManyCells(t *testing.T) {
	c := Config{DedicatedSet: span(0, 63)}
	for cell := range 40 {
		c.DeviceSpecs = append(c.DeviceSpecs, DeviceSpec{fmt.Sprintf("0000:%02x:00.0", 2*cell), "10de", "0001"})
	}
	o := NewOffer(Simulate(MaxCells, 1<<20, Shape{Cells: MaxCells}, c), c)
	_, got := fitWords(t, o, 64, pinned+"hw:numa_nodes=64")
	expect(t, got, "0 of 0 dedicated CPUs free, needs 1; and 61 more")
	_, got = fitWords(t, o, 32, pinned+"hw:numa_nodes=32 "+AliasKey+"=gpu:33")
	expect(t, got, "near 32 free PCI devices")
}

func FuzzParse(f *testing.F) {
	f.Add(4, int64(2048), pinned+oneGPU+"hw:mem_page_size=large hw_mem_page_size=2MB")
	f.Add(3, int64(3), "hw:numa_nodes=2 hw:numa_cpus.0=0-2,^1 hw:numa_cpus.1=1 hw:numa_mem.0=1 hw:numa_mem.1=2 "+
		"hw:cpu_policy=mixed hw:cpu_dedicated_mask=^0")
	offer := twoCells()
	f.Fuzz(func(t *testing.T, vcpus int, mib int64, words string) {
		needs, _ := parseWords(vcpus, mib, words)
		a, _ := Fit(offer, nil, needs, noOvercommit)
		if reason := Conflict(offer, nil, a); reason != "" {
			t.Fatal(reason)
		}
		for vcpu := 0; a != nil && len(a.Cells) > 0 && vcpu < vcpus; vcpu++ {
			if len(a.CPUsOf(vcpu)) == 0 {
				t.Fatalf("vCPU %d runs nowhere", vcpu)
			}
		}
	})
}

func FuzzCanonicalForms(f *testing.F) {
	for _, text := range []string{"^4, 2-7,12,", "3B:00.*", "2048"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		set, _ := ParseCPUSet(text)
		if again, _ := ParseCPUSet(set.String()); !slices.Equal(set, again) {
			t.Error(set, again)
		}
		address, _ := ParseAddress(text)
		if again, _ := ParseAddress(address); again != address {
			t.Error(address, again)
		}
		size, _ := ParsePageSize(text)
		if again, _ := ParsePageSize(FormatPageSize(int64(size))); size > 0 && again != size {
			t.Error(size, again)
		}
	})
}
