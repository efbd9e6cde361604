package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// Images provides images and config drives. It implements operation.Images.
type Images struct {
	*disk.Images
	// Open returns the plaintext of a sealed secret, which is used only in config drives.
	Open func(spec.Secret) (string, error)
}

var _ operation.Images = Images{}

// ConfigDrive returns the content of the instance's config drive: its identity, addresses, keys and
// user data, as the applied spec has them.
func (i Images) ConfigDrive(
	desired *state.Desired, inst *state.Instance, kind spec.ConfigDrive, server disk.Server,
) (*io.SectionReader, error) {
	want := desired.Index.Instances[inst.Address]
	if want == nil {
		return nil, fmt.Errorf("%s is not in the spec any more", inst.Address)
	}
	userData, err := unseal(i.Open, want.UserData)
	if err != nil {
		return nil, fmt.Errorf("user data of %s: %w", inst.Address, err)
	}
	password, err := unseal(i.Open, want.AdminPass)
	if err != nil {
		return nil, fmt.Errorf("metadata.admin_pass of %s: %w", inst.Address, err)
	}
	drive := disk.ConfigDrive{
		ConfigDrive: kind, InstanceID: inst.UUID, Hostname: inst.Hostname(),
		UserData: []byte(userData), Server: server,
		Metadata: want.MetadataWith(cmp.Or(want.Metadata[spec.AdminPassKey], password)), // A client may give both.
	}
	switch key := desired.Index.Keypairs[want.Keypair]; {
	case key == nil, desired.WouldLockOut(inst, want): // A system that is given no key keeps the one on its disk.
	case key.Certificate() != nil:
		drive.Certificate, drive.KeyName = key.Certificate(), key.Name
	default:
		drive.PublicKeys, drive.KeyName = []string{key.PublicKey}, key.Name
	}
	isWindows := want.IsWindows(cmp.Or(inst.BootImage.Requirements(), desired.Index.Images[want.Image]))
	for _, n := range inst.NICs {
		nic, err := guestNIC(n, desired.Index.Networks[n.Network])
		if err != nil {
			return nil, fmt.Errorf("interface %s of %s: %w", n.Name, inst.Address, err)
		}
		if isWindows {
			nic = nic.ForCloudbaseInit()
		}
		drive.NICs = append(drive.NICs, nic)
	}
	return drive.Open()
}

// ProvisionerOf returns the program that user data is written for, or none if the data can't be opened.
func (i Images) ProvisionerOf(userData spec.Secret) spec.Provisioner {
	text, _ := unseal(i.Open, userData)
	return spec.ProvisionerOf(text)
}

// guestNIC returns the guest's configuration for one interface. Without an assigned address the guest uses DHCP.
func guestNIC(n state.NIC, network *spec.Network) (disk.GuestNIC, error) {
	nic := disk.GuestNIC{Name: n.Name, MAC: n.MAC}
	if network == nil {
		return nic, nil
	}
	nic.MTU = network.MTU
	for _, text := range network.DNS {
		server, err := netip.ParseAddr(text)
		if err != nil {
			return nic, err
		}
		nic.DNS = append(nic.DNS, server)
	}
	err := addAddresses(&nic, n, network)
	for _, r := range network.Routes {
		if n.HasIP(r.Via) { // The guest is that router.
			continue
		}
		to, errTo := netip.ParsePrefix(r.To)
		via, errVia := netip.ParseAddr(r.Via)
		nic.Routes = append(nic.Routes, disk.Route{To: to, Via: via, Metric: r.Metric})
		err = errors.Join(err, errTo, errVia)
	}
	return nic, err
}

// addAddresses gives nic the addresses of n that the network has a subnet for, and their gateways.
func addAddresses(nic *disk.GuestNIC, n state.NIC, network *spec.Network) error {
	for ip := range n.IPs {
		subnet, gateway := network, &nic.Gateway
		if ip != n.IP {
			subnet = network.SubnetOf(ip)
		}
		if subnet.CIDR == "" {
			continue
		}
		prefix, errPrefix := netip.ParsePrefix(subnet.CIDR)
		address, err := netip.ParseAddr(ip)
		if err = errors.Join(err, errPrefix); err != nil {
			return err
		}
		if prefix = netip.PrefixFrom(address, prefix.Bits()); ip == n.IP {
			nic.Address = prefix
		} else {
			nic.More, gateway = append(nic.More, prefix), &nic.Gateway6
		}
		if subnet.Gateway != "" && (ip == n.IP || ip == n.IPv6) && !n.HasIP(subnet.Gateway) {
			*gateway, err = netip.ParseAddr(subnet.Gateway)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// noImages is the default for Options.Images. A controller with it can only observe and plan.
type noImages struct{}

var errNoImages = fmt.Errorf("%w: no image source is configured", operation.ErrImage)

// EnsureImage refuses.
func (noImages) EnsureImage(
	context.Context, hypervisor.Host, hypervisor.Pool, spec.Image, operation.Progress,
) (operation.Image, error) {
	return operation.Image{}, errNoImages
}

// Find refuses.
func (noImages) Find(context.Context, hypervisor.Host, hypervisor.Pool, string, string) (operation.Image, error) {
	return operation.Image{}, errNoImages
}

// EnsureFile refuses.
func (noImages) EnsureFile(
	context.Context, hypervisor.Host, hypervisor.Pool, disk.File, operation.Progress,
) (operation.Image, error) {
	return operation.Image{}, errNoImages
}

// PutBack refuses.
func (noImages) PutBack(context.Context, hypervisor.Host, disk.Ref, disk.Original, operation.Progress) error {
	return errNoImages
}

// FetchDisk refuses.
func (noImages) FetchDisk(context.Context, spec.Image, string, operation.Progress) (disk.File, error) {
	return disk.File{}, errNoImages
}

// ConfigDrive refuses.
func (noImages) ConfigDrive(*state.Desired, *state.Instance, spec.ConfigDrive, disk.Server) (*io.SectionReader, error) {
	return nil, errNoImages
}

// ProvisionerOf knows none.
func (noImages) ProvisionerOf(spec.Secret) spec.Provisioner { return "" }
