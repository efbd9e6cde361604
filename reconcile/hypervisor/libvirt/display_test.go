package libvirt

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestOnlyViewersWriteToADisplaySocket(t *testing.T) {
	for input, passes := range map[string]bool{
		"RFB 003.008\n\x01":                    true,
		"REDQ\x02\x00\x00\x00\x02\x00\x00\x00": true,
		"\x00\x00\x00\x1c\x20\x00\x80\x86":     false, // libvirt's RPC
		"RFB / HTTP/1.1\r\n":                   false,
		"RFB":                                  false,
	} {
		var sent []byte
		err := sendIfViewer(iotest.OneByteReader(strings.NewReader(input)), func(r io.Reader) (err error) {
			sent, err = io.ReadAll(r)
			return err
		})
		if passes && string(sent) != input || !passes && (sent != nil || err == nil) {
			t.Errorf("of %q, %q was sent: %v", input, sent, err)
		}
	}
}

func TestWhichDisplaysMoveToSockets(t *testing.T) {
	for _, c := range []struct {
		attrs, address string
		adopted, moves bool
	}{
		{`port="5900" autoport="yes" listen="127.0.0.1"`, "127.0.0.1", false, true},
		{`autoport="yes"`, "127.0.0.1", true, false},
		{`autoport="yes"`, "192.0.2.1", false, false},
		{`autoport="no" port="5950"`, "127.0.0.1", false, false},
		{`autoport="yes" websocket="-1"`, "127.0.0.1", false, false},
	} {
		text := `<domain><devices><graphics type="vnc" passwd="kept" ` + c.attrs + `><listen type="address" address="` +
			c.address + `"/></graphics></devices></domain>`
		got, err := withPrivateDisplays(text, hypervisor.Stamp{Adopted: c.adopted})
		moved := strings.Contains(got, "socket") && strings.Contains(got, "kept") && !strings.Contains(got, "port")
		if err != nil || c.moves && !moved || !c.moves && got != text {
			t.Errorf("%s became %s: %v", text, got, err)
		}
	}
}
