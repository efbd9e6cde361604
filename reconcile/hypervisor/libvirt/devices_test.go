package libvirt

import (
	"encoding/binary"
	"errors"
	"fmt"
	"testing"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/spec"
)

func TestEqualUSBDevicesAreCounted(t *testing.T) {
	const node = `<device><name>usb</name><path>/sys/devices/pci0000:00/0000:00:14.0/usb1/%s</path>
		<capability type='usb_device'><bus>1</bus><device>%d</device>
		<product id='0x%s'>UART Bridge</product><vendor id='0x10c4'>Silicon Labs</vendor></capability></device>`
	all := hypervisor.USBDevices{
		parseUSB(fmt.Sprintf(node, "1-4/1-4.2", 7, "ea60")), parseUSB(fmt.Sprintf(node, "1-2", 3, "ea60")),
		parseUSB(fmt.Sprintf(node, "1-3", 4, "ea70")), parseUSB(""),
	}
	const cure = `Write port = "1-2" or port = "1-4.2" in the device block.`
	for d, want := range map[spec.Device]hypervisor.DeviceProblem{
		{USB: "10c4:ea70"}:                {},
		{USB: "10c4:ea60", Port: "1-4.2"}: {},
		{USB: "10c4:ea60"}:                {Why: "the host has 2 USB devices with the ID 10c4:ea60", Cure: cure},
		{USB: "10c4:ea61"}:                {Why: "the host lacks the USB device 10c4:ea61", IsMissing: true},
		{USB: "10c4:ea60", Port: "1-3"}: {
			Why: "the host lacks the USB device 10c4:ea60 in port 1-3", Cure: cure, IsMissing: true,
		},
	} {
		if got := all.Check(d); got != want {
			t.Errorf("%s: %+v", d, got)
		}
	}
	if got := all[0]; got.Bus != 1 || got.Number != 7 {
		t.Errorf("%+v", got)
	}
}

func TestStartNeedsTheDeviceOfAPatch(t *testing.T) {
	const procBlockPeek = 103
	for _, want := range []error{nil, hypervisor.ErrRefused} {
		bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
			f.handle(procXMLDesc, func(c *fakeClient, call packet) {
				c.reply(call, xdrString(`<domain><devices><disk type="block"><source dev="/dev/sdb"/>`+
					`<alias name="ua-np-patch-1"/></disk></devices></domain>`))
			})
			f.handle(procDefine, func(c *fakeClient, call packet) {
				c.reply(call, append(xdrString("probe"), xdrInts(0, 0, 0, 0, 0)...))
			})
			f.handle(procBlockPeek, func(c *fakeClient, call packet) {
				if want == nil {
					c.reply(call, xdrString("data"))
				} else {
					c.send(call.proc, typeReply, call.serial, statusError,
						xdrInts(uint32(golibvirt.ErrSystemError), 10, 0, 2, 0, 0, 0, 0, uint32(reply.ENOENT), 0, 0))
				}
			})
			if err := h.CheckStart(t.Context(), "6f1c1d0e-0000-4000-8000-000000000001"); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
}

func TestSectorsOfTable(t *testing.T) {
	const size = 1 << 30
	disk := func(sectorsOfPartition uint32, gptAt ...int) []byte {
		head := make([]byte, 8192)
		copy(head[510:], "\x55\xaa")
		head[446+4] = 0x83
		binary.LittleEndian.PutUint32(head[446+12:], sectorsOfPartition)
		for _, at := range gptAt {
			copy(head[at:], "EFI PART")
		}
		return head
	}
	for name, c := range map[string]struct {
		head []byte
		want int
	}{
		"blank": {make([]byte, 8192), 0}, "short": {nil, 0},
		"a small GPT": {disk(1, 512), 512}, "a large GPT": {disk(1, 4096), 4096}, "both": {disk(1, 512, 4096), 0},
		"an MBR that fits only small sectors": {disk(size / 512), 512}, "an MBR that fits both": {disk(size / 4096), 0},
	} {
		if got := sectorsOfTable(c.head, size); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func FuzzSectorsOfTable(f *testing.F) {
	f.Add([]byte("EFI PART"), int64(1<<30))
	f.Fuzz(func(t *testing.T, head []byte, size int64) {
		sectorsOfTable(head, size)
		sectorsOfTable(append(make([]byte, 446), append(head, make([]byte, 8192)...)...), size)
	})
}
