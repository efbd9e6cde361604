package wire

import (
	"reflect"
	"testing"
)

func TestFactsOfAnOlderServerAreReadFromItsDetails(t *testing.T) {
	for _, c := range []struct {
		action  string
		details []string
		want    Facts
	}{
		{"create", []string{"flavor s", "address 10.0.0.5", "would bring back those that are in the trash until 9"},
			Facts{Flavor: "s", AddressDetails: []string{"address 10.0.0.5"}, Undeletable: true}},
		{"terminate", []string{"disks kept in the trash for 24h"}, Facts{TrashPromise: "kept in the trash for 24h"}},
		{"backup", []string{"a full copy of its root disk, at most 1 GiB"}, Facts{Snapshot: true}},
		{"confirm", []string{"copies go to the trash for 24h", "its room on kvm1 is freed"}, Facts{Migration: true}},
		{"revert-rebuild", []string{"it is again as on Monday, before its restore; more"}, Facts{Reverts: "restore"}},
		{"revert-rebuild", nil, Facts{Reverts: "rebuild"}},
	} {
		change := Change{Action: c.action, Details: c.details}
		if c.action == "create" {
			change.Reason.Code = "new"
		}
		if got := change.KnownFacts(); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%q gives %+v, want %+v", c.details, got, c.want)
		}
		change.Facts = &Facts{Flavor: "told"}
		if got := change.KnownFacts(); !reflect.DeepEqual(got, *change.Facts) {
			t.Errorf("%q overrules the server's facts: %+v", c.details, got)
		}
	}
}
