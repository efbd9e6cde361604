package libvirt

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// probePlatform is the part of a host's capabilities that shapes a probe.
type probePlatform struct {
	UUID     string   `xml:"host>uuid"`
	Arch     string   `xml:"host>cpu>arch"`
	Security []string `xml:"host>secmodel>model"`
	Guests   []struct {
		Arch     string   `xml:"name,attr"`
		Machines []string `xml:"machine"`
	} `xml:"guest>arch"`
}

func readProbePlatform(rpc *golibvirt.Libvirt) (p probePlatform, err error) {
	text, err := rpc.ConnectGetCapabilities()
	if err == nil {
		err = xml.Unmarshal([]byte(text), &p)
	}
	return p, err
}

// machines returns the versions of the machine type that the host's guests get by default.
func (p probePlatform) machines() (names []string) {
	for _, guest := range p.Guests {
		for _, name := range guest.Machines {
			if guest.Arch == p.Arch && (strings.HasPrefix(name, "pc-q35-") || strings.HasPrefix(name, "virt-")) {
				names = append(names, name)
			}
		}
	}
	return names
}

// commonMachine returns a machine type that both hosts know. Any will do, but always the same.
func commonMachine(source, dest probePlatform) (string, error) {
	there := dest.machines()
	common := slices.DeleteFunc(source.machines(), func(name string) bool { return !slices.Contains(there, name) })
	if len(common) == 0 {
		return "", fmt.Errorf("%w: the hosts have no machine type in common", hypervisor.ErrUnsupported)
	}
	return slices.Max(common), nil
}
