package libvirt

import (
	"strings"
	"testing"

	golibvirt "github.com/digitalocean/go-libvirt"
)

func TestTPMIsKeptByEveryRelease(t *testing.T) {
	const text = `<domain><devices><tpm><backend type='emulator' version='2.0'/></tpm></devices></domain>`
	for version, want := range map[uint32]string{6_000_000: "refusal", 8_000_000: "mark", 8_009_000: "flag"} {
		bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
			got := ""
			f.handle(procLibVersion, func(c *fakeClient, call packet) { c.reply(call, xdrInts(0, version)) })
			f.handle(procDefine, func(c *fakeClient, call packet) {
				if strings.Contains(string(call.payload), `<backend persistent_state="yes" type="emulator"`) {
					got = "mark"
				}
				c.reply(call, make([]byte, 24))
			})
			flag, err := query(t.Context(), h,
				func(rpc *golibvirt.Libvirt) (golibvirt.DomainUndefineFlagsValues, error) {
					return keepTPM(rpc, text)
				})
			if err != nil {
				got += "refusal"
			} else if flag == golibvirt.DomainUndefineKeepTpm {
				got += "flag"
			}
			if got != want {
				t.Errorf("libvirt %d: %q, want %q (%v)", version, got, want, err)
			}
		})
	}
}
