package state

import "testing"

func TestNotePCI(t *testing.T) {
	st := State{Level: levelRealSize}
	st.Instances = st.Instances.With("instance.a", &Instance{Address: "instance.a", UUID: "u"})
	for n, c := range []struct {
		uuid, address, want string
		ifUnknown           bool
	}{{"other", "1", "", false}, {"u", "2", "2", true}, {"u", "3", "2", true}, {"u", "4", "4", false}} {
		st, _ = Apply(st, Entry{Index: uint64(n + 1), Command: Command{NotePCI: &NotePCI{
			Instance: "instance.a", UUID: c.uuid, Addresses: map[string]string{"nic": c.address}, IfUnknown: c.ifUnknown,
		}}})
		if in, _ := st.Instances.Get("instance.a"); in.PCI["nic"] != c.want {
			t.Errorf("after %+v it has %v", c, in.PCI)
		}
	}
}
