package ec2

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/spec"
)

// defaultNetwork returns the only network, or the one named "default".
func (r *request) defaultNetwork() (cloud.Item[spec.Network], bool) {
	all := r.DefaultNetworks()
	if len(all) == 1 {
		return all[0], true
	}
	network, err := all.Named("Network", "default", r.Tenant)
	return network, err == nil
}

var subnetListing = listing{kind: subnets, set: "subnetSet", ids: "SubnetId", filters: map[string]string{
	"subnet-id": "subnetId", "vpc-id": "vpcId", "state": "state", "owner-id": "ownerId", "cidr-block": "cidrBlock",
	"cidr": "cidrBlock", "cidrBlock": "cidrBlock", "default-for-az": "defaultForAz", "defaultForAz": "defaultForAz",
	"map-public-ip-on-launch": "mapPublicIpOnLaunch",
}}

// describeSubnets shows the networks. They span all zones, and so have none.
func (r *request) describeSubnets(ctx context.Context) (fields, error) {
	all := r.Networks()
	standard, _ := r.defaultNetwork()
	var rows []row
	for _, n := range all {
		rows = append(rows, rowOf(subnets.id(n.ID), n.Name, fields{
			"subnetId", subnets.id(n.ID), "state", "available", "vpcId", r.vpc(), "cidrBlock", n.Block.CIDR,
			"ownerId", r.accountOf(n.Address.Tenant()), "defaultForAz", n.ID == standard.ID,
			"mapPublicIpOnLaunch", false, "assignIpv6AddressOnCreation", false,
			"tagSet", tagSet(map[string]string{nameTag: n.Name}),
		}))
	}
	return r.answer(ctx, subnetListing, rows)
}

var vpcListing = listing{kind: vpcs, set: "vpcSet", ids: "VpcId", filters: map[string]string{
	"vpc-id": "vpcId", "state": "state", "owner-id": "ownerId", "is-default": "isDefault", "isDefault": "isDefault",
	"cidr": "cidrBlock", "cidr-block": "cidrBlock",
	"cidr-block-association.cidr-block": "cidrBlockAssociationSet.cidrBlock",
}}

func (r *request) describeVpcs(ctx context.Context) (fields, error) {
	var first string
	var blocks []fields
	for _, n := range r.Networks() {
		if n.Block.CIDR != "" {
			first = cmp.Or(first, n.Block.CIDR)
			blocks = append(blocks, fields{
				"cidrBlock", n.Block.CIDR, "associationId", kind{prefix: "vpc-cidr-assoc-"}.id(n.ID),
				"cidrBlockState", fields{"state", "associated"},
			})
		}
	}
	return r.answer(ctx, vpcListing, []row{rowOf(r.vpc(), "", fields{
		"vpcId", r.vpc(), "state", "available", "ownerId", r.account(), "cidrBlock", first, "isDefault", true,
		"cidrBlockAssociationSet", blocks, "instanceTenancy", "default",
		"tagSet", tagSet(map[string]string{nameTag: r.Project()}),
	})})
}

// checksSource reports whether an interface of a server drops packets with spoofed source addresses.
func (r *request) checksSource(s *cloud.Server, nic int) bool {
	if s.Have == nil || nic >= len(s.Have.NICs) {
		return true
	}
	return !s.Have.NICs[nic].Open
}

// interfacesOf describes the NICs of a server. They get their addresses once it has a host.
func (r *request) interfacesOf(s *cloud.Server) (all []fields) {
	var nics []state.NIC
	if s.Have != nil {
		nics = s.Have.NICs
	}
	for _, n := range s.Block().NICs[min(len(nics), len(s.Block().NICs)):] {
		nics = append(slices.Clip(nics), state.NIC{Name: n.Name, Network: n.Network, MAC: n.MAC, IP: n.FixedIP})
	}
	for i, n := range nics {
		uuid := r.DeriveID("nic " + s.ID + " " + cmp.Or(n.Name, strconv.Itoa(i)))
		var addresses []fields
		if n.IP != "" {
			addresses = []fields{{"privateIpAddress", n.IP, "primary", true}}
		}
		all = append(all, fields{
			"networkInterfaceId", interfaces.id(uuid), "subnetId", subnets.id(r.IDOf(n.Network)), "vpcId", r.vpc(),
			"ownerId", r.account(), "status", "in-use", "macAddress", n.MAC, "privateIpAddress", n.IP,
			"privateIpAddressesSet", addresses, "sourceDestCheck", r.checksSource(s, i), "groupSet", r.groupsOf(s),
			"interfaceType", "interface", "attachment", fields{
				"attachmentId", kind{prefix: "eni-attach-"}.id(uuid), "instanceId", instances.id(s.ID), "deviceIndex",
				i,
				"status", "attached", "attachTime", s.Created, "deleteOnTermination", true,
			},
		})
	}
	return all
}

var interfaceListing = listing{
	kind: interfaces, set: "networkInterfaceSet", ids: "NetworkInterfaceId", filters: map[string]string{
		"network-interface-id": "networkInterfaceId", "subnet-id": "subnetId", "vpc-id": "vpcId", "status": "status",
		"owner-id": "ownerId", "mac-address": "macAddress", "private-ip-address": "privateIpAddress",
		"addresses.private-ip-address": "privateIpAddress", "group-id": "groupSet.groupId",
		"group-name": "groupSet.groupName", "attachment.instance-id": "attachment.instanceId",
		"attachment.device-index": "attachment.deviceIndex", "attachment.status": "attachment.status",
		"interface-type": "interfaceType",
	},
}

func (r *request) describeNetworkInterfaces(ctx context.Context) (fields, error) {
	var rows []row
	for _, s := range r.Servers() {
		if stateOf(s) == terminated {
			continue
		}
		for _, nic := range r.interfacesOf(s) {
			rows = append(rows, rowOf(nic.text("networkInterfaceId"), "", nic))
		}
	}
	return r.answer(ctx, interfaceListing, rows)
}

// describeAddresses lists the elastic addresses, of which there are none: guests are on the networks themselves.
func (r *request) describeAddresses(context.Context) (fields, error) {
	for _, id := range r.list("AllocationId") {
		return nil, fail("InvalidAllocationID.NotFound", "The allocation ID '%.80s' does not exist", id)
	}
	for _, address := range r.list("PublicIp") {
		return nil, fail("InvalidAddress.NotFound", "Address '%.80s' not found.", address)
	}
	return fields{"addressesSet", []fields{}}, nil
}
