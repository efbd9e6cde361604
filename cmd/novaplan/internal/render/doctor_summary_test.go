package render

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

func TestDoctorSummaryOf500Hosts(t *testing.T) {
	var r wire.Report
	for i := range 500 {
		host, next := fmt.Sprint("h", i), fmt.Sprint("h", (i+1)%500)
		r.Checks = append(r.Checks,
			wire.Check{Host: host, Name: "reachable", Status: "ok", Detail: "qemu+ssh://" + host},
			wire.Check{Host: host, Name: "libvirt", Status: "ok", Detail: fmt.Sprint("libvirt ", 9+i/400)},
			wire.Check{Host: host, Name: "lock manager", Status: "warning", Detail: "none", Fix: "set it"},
			wire.Check{Host: host, Peer: next, Name: "migration", Status: "warning", Detail: next, Fix: "ping " + next})
	}
	r.Checks = append(r.Checks, wire.Check{
		Host: "h499", Name: "claim", Status: "failed", Detail: "theirs", Fix: "take",
	})
	var b strings.Builder
	if err := DoctorSummary(&b, &r, nil, Options{}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`500 hosts +reachable +ok`, `100 hosts +libvirt +ok +libvirt 10`, `495 pairs +migration +warning`,
		`h499 +claim +failed +theirs`, `h499: claim\n  take`, `h11 and 488 more: lock manager\n  set it`,
		`495 more for migration`, `1 failed.*-all`,
	} {
		if !regexp.MustCompile(want).MatchString(b.String()) {
			t.Errorf("%s is missing in\n%s", want, &b)
		}
	}
	if lines := strings.Count(b.String(), "\n"); lines > 40 {
		t.Errorf("the summary has %d lines", lines)
	}
}
