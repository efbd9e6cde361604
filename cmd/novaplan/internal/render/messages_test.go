package render

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// In the texts, # stands for the number of a message and @ for its address.
func TestOneCauseGivesOneWarning(t *testing.T) {
	for _, c := range []struct {
		address, text string
		n, want       int
	}{
		{"instance.web[#]", "@ is off: run `novaplan start '@'`", 2, 1},
		{`shop/module.m["k #"].instance.web`, "@ is off", 2, 1},
		{"instance.g#", "the move of g# may fail", 2, 1},
		{"instance.g#", "@ has g1 as a word", 2, 1},
		{"instance.g#", "@ is the adopted domain g#", 2, 1},
		{"host.kvm#", "nothing is placed on kvm#", 2, 1},
		{"instance.g#", "an old definition of @ is left on kvm# (domain np-abcdef#-g#, off)", 20, 1},
		{"host.kvm#", "kvm# doesn't answer (dial tcp 192.0.2.#:22): virsh -c qemu+ssh://root@n#/system", 20, 1},
		{"volume.v#", "@ waits for instance.x#, instance.y[#] and # more", 20, 1},
		{"instance.g#", "@ lacks # MiB", 3, 3},
		{"instance.g#", "@ gets no limits from flavor.m#", 20, 20},
		{"check.c#", "fewer than # guests", 20, 20},
	} {
		var p wire.Plan
		for i := range c.n {
			address := strings.ReplaceAll(c.address, "#", fmt.Sprint(i))
			text := strings.NewReplacer("root@", "root@", "#", fmt.Sprint(i), "@", address).Replace(c.text)
			p.Hosts = append(p.Hosts, wire.PlanHost{Address: fmt.Sprint("host.kvm", i), Name: fmt.Sprint("kvm", i)})
			p.Warnings = append(p.Warnings, wire.Message{Code: "c", Address: address, Summary: text},
				wire.Message{Code: "d", Address: address, Summary: address + " has another problem"})
		}
		var out strings.Builder
		if err := Plan(&out, &p, Options{}); err != nil {
			t.Fatal(err)
		}
		if got := out.String(); strings.Count(got, "Warning:")-strings.Count(got, "another problem") != c.want {
			t.Errorf("want %d of %q in\n%s", c.want, c.text, got)
		}
	}
}

func TestDoctorWarnsOnceInASmallFleet(t *testing.T) {
	var r wire.Report
	for _, host := range []string{"a", "b", "c"} {
		r.Checks = append(r.Checks, wire.Check{Host: host, Name: "kvm", Status: "warning", Detail: "has a slow CPU"})
	}
	var out strings.Builder
	if err := DoctorSummary(&out, &r, nil, Options{}); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); strings.Count(got, "slow") != 1 || !strings.Contains(got, "(1 of 3 alike; also b, c)") {
		t.Errorf("got\n%s", got)
	}
}
