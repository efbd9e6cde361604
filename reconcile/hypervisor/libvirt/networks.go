package libvirt

import (
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"slices"
	"sync"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/networkxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// Networks implements hypervisor.Facts. It omits what the host has no subdriver for.
func (h *host) Networks(ctx context.Context) ([]hypervisor.Network, error) {
	survey, err := h.SurveyNetworks(ctx)
	return survey.Networks, err
}

// SurveyNetworks implements hypervisor.Modular.
func (h *host) SurveyNetworks(ctx context.Context) (hypervisor.NetworkSurvey, error) {
	survey, err := h.networks.get(ctx, h, h.surveyNetworks)
	return survey, h.failRead("list networks", err)
}

func (h *host) surveyNetworks(ctx context.Context) (hypervisor.NetworkSurvey, error) {
	survey, virtual := hypervisor.NetworkSurvey{UnlistedBridges: true}, hypervisor.NetworkSurvey{}
	var errs [3]error
	var wait sync.WaitGroup
	wait.Go(func() { errs[0] = h.listBridges(ctx, &survey) })
	wait.Go(func() { errs[1] = h.listLibvirtNetworks(ctx, &virtual) })
	wait.Go(func() { errs[2] = h.pingSubdriver(ctx, hypervisor.SubdriverNWFilter) })
	wait.Wait()
	survey.Networks, survey.Links = append(survey.Networks, virtual.Networks...), append(survey.Links, virtual.Links...)
	for _, err := range errs {
		if failed := hypervisor.FailedSubdriver(err); failed != "" && failed != hypervisor.SubdriverQEMU {
			survey.Unavailable = append(survey.Unavailable, failed)
		} else if err != nil {
			return hypervisor.NetworkSurvey{}, err
		}
	}
	slices.SortFunc(survey.Networks, func(a, b hypervisor.Network) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return survey, nil
}

func (h *host) listLibvirtNetworks(ctx context.Context, survey *hypervisor.NetworkSurvey) error {
	for _, flag := range []golibvirt.ConnectListAllNetworksFlags{
		golibvirt.ConnectListNetworksActive, golibvirt.ConnectListNetworksInactive,
	} {
		listed, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.Network, error) {
			listed, _, err := rpc.ConnectListAllNetworks(1, flag)
			return listed, err
		})
		if err != nil {
			return err
		}
		for _, net := range listed {
			survey.Networks = append(survey.Networks, hypervisor.Network{
				Kind: hypervisor.NetworkLibvirt, Name: net.Name, Active: flag == golibvirt.ConnectListNetworksActive,
			})
			if flag == golibvirt.ConnectListNetworksActive {
				if err := h.readNetworkLink(ctx, net, survey); err != nil {
					return err
				}
			}
		}
	}
	return h.markManualNetworks(ctx, survey.Networks)
}

// readNetworkLink adds the bridge of a libvirt network to survey, with the host's addresses there.
func (h *host) readNetworkLink(ctx context.Context, net golibvirt.Network, survey *hypervisor.NetworkSurvey) error {
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.NetworkGetXMLDesc(net, 0) })
	if reply.Is(err) {
		return nil // It has just gone, or this user may not read it.
	}
	if err != nil {
		return err
	}
	var doc networkxml.Network
	if err := xml.Unmarshal([]byte(text), &doc); err != nil {
		return fmt.Errorf("network %s: %w", net.Name, err)
	}
	if doc.Bridge.Name != "" || doc.Unfiltered() != "" {
		survey.Links = append(survey.Links, hypervisor.Link{
			Device: doc.Bridge.Name, Network: net.Name, Addresses: doc.Addresses(), Unfiltered: doc.Unfiltered(),
			HasReservations: doc.HasReservations(),
		})
	}
	return nil
}

// ipElements are the <ip> elements of an interface.
type ipElements []struct {
	Address string `xml:"address,attr"`
}

func (ips ipElements) addresses() (all []string) {
	for _, ip := range ips {
		all = append(all, ip.Address)
	}
	return all
}

// listBridges adds the host's bridges to survey, and says so if there can be no others.
func (h *host) listBridges(ctx context.Context, survey *hypervisor.NetworkSurvey) error {
	var devices []string
	for _, flag := range []golibvirt.ConnectListAllInterfacesFlags{
		golibvirt.ConnectListInterfacesActive, golibvirt.ConnectListInterfacesInactive,
	} {
		ifaces, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.Interface, error) {
			ifaces, _, err := rpc.ConnectListAllInterfaces(1, flag)
			return ifaces, err
		})
		if reply.Is(err) {
			return nil // netcf fails on configuration files that it doesn't understand
		}
		if err != nil {
			return err
		}
		for _, iface := range ifaces {
			devices = append(devices, iface.Name)
			is, err := h.readInterface(ctx, iface, survey)
			if err != nil {
				return err
			}
			if is {
				survey.Networks = append(survey.Networks, hypervisor.Network{
					Kind: hypervisor.NetworkBridge, Name: iface.Name,
					Active: flag == golibvirt.ConnectListInterfacesActive,
				})
			}
		}
	}
	if len(devices) > 0 && h.listsAllBridges(ctx) { // every host has a loopback interface
		survey.UnlistedBridges, survey.Devices = false, devices
	}
	return nil
}

// listsAllBridges reports whether the interface driver asks the kernel, through udev. Its other backend, netcf, knows
// only the interfaces of certain configuration files. Only netcf can define interfaces, so the way in which the driver
// refuses a document that is no definition tells them apart.
func (h *host) listsAllBridges(ctx context.Context) bool {
	s, err := h.supervisor.session(ctx)
	if err != nil {
		return false
	}
	if known := s.listsAllBridges.Load(); known != nil {
		return *known
	}
	err = s.do(ctx, h.opts.CallTimeout, func(rpc *golibvirt.Libvirt) error {
		_, err := rpc.InterfaceDefineXML("<novaplan-probe/>", 0)
		return err
	})
	usesUdev := isSubdriverMissing(err) // that is, it doesn't support the call
	if usesUdev || reply.Is(err) {
		s.listsAllBridges.Store(&usesUdev)
	}
	return usesUdev
}

// readInterface adds an interface's addresses to survey; only netcf tells them. It reports whether the interface is a
// bridge, or may be one: libvirt fails to describe a bridge whose port vanishes meanwhile.
func (h *host) readInterface(
	ctx context.Context, iface golibvirt.Interface, survey *hypervisor.NetworkSurvey,
) (isBridge bool, err error) {
	if iface.Name == "lo" {
		return false, nil
	}
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
		return rpc.InterfaceGetXMLDesc(iface, 0)
	})
	if reply.Is(err) {
		return !hasErrorCode(err, golibvirt.ErrNoInterface), nil
	}
	if err != nil {
		return false, err
	}
	var doc struct {
		Type string     `xml:"type,attr"`
		IPs  ipElements `xml:"protocol>ip"`
		MTU  struct {
			Size int `xml:"size,attr"`
		} `xml:"mtu"`
	}
	if err := xml.Unmarshal([]byte(text), &doc); err != nil {
		return false, fmt.Errorf("interface %s: %w", iface.Name, err)
	}
	if len(doc.IPs) > 0 {
		survey.Links = append(survey.Links, hypervisor.Link{Device: iface.Name, Addresses: doc.IPs.addresses()})
	}
	if doc.MTU.Size > 0 {
		if survey.MTUs == nil {
			survey.MTUs = map[string]int{}
		}
		survey.MTUs[iface.Name] = doc.MTU.Size
	}
	return doc.Type == "bridge", nil
}
