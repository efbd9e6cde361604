package state

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

func TestOnlyAHostWithoutGuestsAndWorkIsDrained(t *testing.T) {
	h := &spec.Host{Address: "host.a", Mode: spec.ModeDrain}
	migration := func(phase Phase, from, to spec.Address) *Operation {
		return &Operation{
			ID: "1", Action: Migrate, Instance: "instance.db", Phase: phase, From: from, To: to,
			Started: time.Unix(1, 0),
		}
	}
	for name, c := range map[string]struct {
		guestOn spec.Address
		op      *Operation
		host    Host
		want    bool
	}{
		"empty":               {guestOn: "host.b", want: true},
		"a stopped guest":     {guestOn: "host.a"},
		"emptied":             {guestOn: "host.b", op: migration(Done, "host.a", "host.b"), want: true},
		"still cleaning up":   {guestOn: "host.b", op: migration(Running, "host.a", "host.b")},
		"may have arrived":    {guestOn: "host.b", op: migration(Failed, "host.b", "host.a")},
		"has moved on since":  {guestOn: "host.c", op: migration(Failed, "host.b", "host.a"), want: true},
		"unread":              {guestOn: "host.b", host: Host{Unread: true}},
		"suspect":             {guestOn: "host.b", host: Host{Fencing: &Fencing{Stage: HostSuspect}}, want: true},
		"power being removed": {guestOn: "host.b", host: Host{Fencing: &Fencing{Stage: HostFencing, Switched: true}}},
	} {
		var st State
		st.Hosts = st.Hosts.With("host.a", &c.host)
		st.Instances = st.Instances.With("instance.db",
			&Instance{Address: "instance.db", Host: c.guestOn, Stopped: true})
		if c.op != nil {
			st.Operations = st.Operations.With("1", c.op)
		}
		if got := st.Reindex().IsDrained(h); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
