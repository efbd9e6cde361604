package planner

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestAnExcerptKeepsTheDomainOfAGuestThatTheRecordLacks(t *testing.T) {
	s := fleetSpec(2, many("web", "small", 4)...)
	w := newTestFleet(t, s)
	w.converge(s)
	const lacking = "instance.web[0]"
	host := w.at(lacking)
	w.st.Instances = w.st.Instances.Without(lacking)
	_, seen, _ := Excerpt(w.st.Reindex(), w.obs, []spec.Address{lacking})
	if domains := seen.Hosts[host].Domains; len(domains) != 1 || domains[0].Address != lacking {
		t.Errorf("%+v", domains)
	}
}
