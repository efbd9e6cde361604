package state

import (
	"strconv"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

func TestFirmwareSetAsideIsBounded(t *testing.T) {
	st := State{Level: levelRealSize}
	for n := range 3 * maxFirmwareAside {
		f := &Firmware{UUID: "u", Use: FirmwareAside, Name: strconv.Itoa(n), Newer: n == 0}
		st, _ = Apply(st, Entry{Index: uint64(n + 1), Command: Command{NoteFirmware: &NoteFirmware{Put: f}}})
	}
	if st.Firmware.Len() != maxFirmwareAside || st.KeptFirmware("u", FirmwareAside, "0") == nil {
		t.Errorf("%d copies are left, or not the one from a dead host", st.Firmware.Len())
	}
}

func TestFirmwareOfAnOvertakenReadIsIgnored(t *testing.T) {
	st, old := State{Level: levelRealSize}, &Firmware{UUID: "u", Host: "host.a", Index: 5}
	st.Firmware = st.Firmware.With(old.Key(), old)
	st.Instances = st.Instances.With("instance.vm",
		&Instance{Address: "instance.vm", UUID: "u", Host: "host.a", Generation: 2, Phase: Active})
	for _, c := range []struct {
		host              spec.Address
		generation, index uint64
		taken             bool
	}{{"host.a", 2, 5, true}, {"host.b", 2, 5, false}, {"host.a", 1, 5, false}, {"host.a", 2, 4, false}} {
		next, _ := Apply(st, Entry{Index: 9, Command: Command{NoteFirmware: &NoteFirmware{
			Put: &Firmware{UUID: "u", Host: c.host, Index: c.index}, Instance: "instance.vm", Generation: c.generation,
		}}})
		if next.FirmwareOf("u") != old != c.taken {
			t.Errorf("%+v left %+v", c, next.FirmwareOf("u"))
		}
	}
}
