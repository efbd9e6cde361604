package ec2

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// instanceState is one of EC2's states. Its value is its code.
type instanceState int

const (
	pending      instanceState = 0
	running      instanceState = 16
	shuttingDown instanceState = 32
	terminated   instanceState = 48
	stopping     instanceState = 64
	stopped      instanceState = 80
)

var stateNames = map[instanceState]string{
	pending: "pending", running: "running", shuttingDown: "shutting-down", terminated: "terminated",
	stopping: "stopping", stopped: "stopped",
}

func (s instanceState) fields() fields { return fields{"code", int(s), "name", stateNames[s]} }

// statesOfTasks are the tasks that EC2 has a state for.
var statesOfTasks = map[cloud.Task]instanceState{
	cloud.TaskSchedule: pending, cloud.TaskSpawn: pending, cloud.TaskStart: pending, cloud.TaskUnpause: pending,
	cloud.TaskResume: pending, cloud.TaskUnshelve: pending, cloud.TaskStop: stopping, cloud.TaskPause: stopping,
	cloud.TaskSuspend: stopping, cloud.TaskShelve: stopping, cloud.TaskDelete: shuttingDown,
}

// stateOf returns the state of a server. As in EC2, one that could not be launched is terminated.
func stateOf(s *cloud.Server) instanceState {
	if state, ok := statesOfTasks[s.Task]; ok {
		return state
	}
	switch {
	case s.Fault != nil && s.Have == nil:
		return terminated
	case s.Power == "":
		return pending
	case s.Power == spec.Running || s.Power == spec.Rescued:
		return running
	}
	return stopped
}

// instance is a server, or the stored attributes of a terminated one.
type instance struct {
	id     string
	server *cloud.Server // nil if it is gone
	past   *facts        // nil unless it is gone
}

func (in instance) state() instanceState {
	if in.server == nil {
		return terminated
	}
	return stateOf(in.server)
}

// facts are the attributes that EC2 shows even for a terminated instance.
type facts struct {
	Reservation string            `json:"reservation"`
	Index       int               `json:"index,omitempty"`
	Launched    time.Time         `json:"launched"`
	Image       string            `json:"image,omitempty"`
	Arch        string            `json:"arch,omitempty"`
	Type        string            `json:"type,omitempty"`
	Key         string            `json:"key,omitempty"`
	Zone        string            `json:"zone,omitempty"`
	Token       string            `json:"token,omitempty"`
	Tags        map[string]string `json:"tags,omitempty"`
}

func (r *request) factsOf(in instance) *facts {
	s := in.server
	if s == nil {
		return in.past
	}
	f := &facts{
		Reservation: cmp.Or(s.Attribute(cloud.AttrReservation), "r-"+strings.TrimPrefix(in.id, instances.prefix)),
		Launched:    s.Created, Image: images.id(r.LaunchImageID(s)), Token: s.Attribute(attrToken),
		Tags: tagsOfServer(s), Arch: architecture(""),
	}
	f.Index, _ = strconv.Atoi(s.Attribute(cloud.AttrLaunchIndex))
	flavor := s.Flavor()
	if s.Task == cloud.TaskResize && s.Want != nil {
		flavor = s.Want.Flavor
	}
	f.Type, f.Key, f.Zone = r.NameOf(flavor), r.NameOf(s.Block().Keypair), r.NameOf(s.Block().Zone)
	if s.Host != nil {
		f.Zone = r.ZoneOf(s.Host)
	}
	if s.Have != nil {
		f.Arch = architecture(s.Have.Arch)
	}
	return f
}

// architecture returns EC2's name for one of libvirt's.
func architecture(arch string) string {
	return cmp.Or(map[string]string{"aarch64": "arm64", "i686": "i386"}[arch], arch, "x86_64")
}

// instance returns the account's instance with an id.
func (r *request) instance(id string) (instance, error) {
	if digits, ok := strings.CutPrefix(id, instances.prefix); ok && len(digits) == idDigits {
		begin := digits[:8] + "-" + digits[8:12] + "-" + digits[12:16] + "-" + digits[16:]
		s := r.FindServer(begin)
		if s != nil && s.Address.Tenant() == r.Tenant {
			return instance{id: id, server: s}, nil
		}
		if in, ok := r.remembered(id); ok {
			return in, nil
		}
	}
	return instance{}, instances.missing(id)
}

// server is instance for a parameter that must name one which still exists.
func (r *request) server(param string) (*cloud.Server, error) {
	if err := r.need(param); err != nil {
		return nil, err
	}
	in, err := r.instance(r.get(param))
	if err == nil && (in.state() == terminated || in.state() == shuttingDown) {
		err = wrongState(in, "changed or used")
	}
	return in.server, err
}

func wrongState(in instance, done string) error {
	return fail("IncorrectInstanceState", "The instance '%s' is %s: it is not in a state from which it can be %s.",
		in.id, stateNames[in.state()], done)
}

// namedInstances returns the instances that the parameter InstanceId names.
func (r *request) namedInstances() (named []instance, err error) {
	for _, id := range r.list("InstanceId") {
		in, err := r.instance(id)
		if err != nil {
			return nil, err
		}
		named = append(named, in)
	}
	return named, nil
}

// someInstances is namedInstances. If the request names none, it returns those of some entries, and the terminated
// ones.
func (r *request) someInstances(entries iter.Seq[*cloud.Entry]) (all []instance, err error) {
	if all, err = r.namedInstances(); len(all) > 0 || err != nil {
		return all, err
	}
	for e := range entries {
		all = append(all, instance{id: instances.id(e.ID), server: r.ServerAt(e.Address)})
	}
	return append(all, slices.DeleteFunc(r.allRemembered(), func(in instance) bool {
		now, _ := r.instance(in.id)
		return now.server != nil
	})...), nil
}

// candidates yields the servers that DescribeInstances may show, judging by what their entries say. It leaves mistakes
// in the request to page.
func (r *request) candidates(yield func(*cloud.Entry) bool) {
	filters, _ := parseFilters(r.params, instanceListing.filters)
	entries := r.Entries()
	if len(filters) == 0 {
		entries = slices.Values(r.aroundPage(slices.Collect(entries)))
	}
	for _, f := range filters {
		if f.name == "tag:"+nameTag && f.prefix != "" { // Without a name, the tag may be among the metadata.
			entries = r.EntriesNamed(f.prefix, "", instances.prefix)
		}
	}
	for e := range entries {
		if !slices.ContainsFunc(filters, func(f filter) bool { return f.rulesOut(e) }) && !yield(e) {
			return
		}
	}
}

// rulesOut reports whether a server's id or name shows that it doesn't pass the filter.
func (f filter) rulesOut(e *cloud.Entry) bool {
	switch f.name {
	case "instance-id":
		return !f.passes(instances.id(e.ID))
	case "tag:" + nameTag:
		return !f.passes(e.Name) && e.Name != "" && !strings.HasPrefix(e.Name, instances.prefix)
	}
	return false
}

// aroundPage returns the entries of the requested page and of the first row after it, and those that were launched at
// the same time as one of these.
func (r *request) aroundPage(all []*cloud.Entry) []*cloud.Entry {
	size, after, _ := r.paging(instanceListing, len(all))
	after, _, _ = strings.Cut(after, " ")
	slices.Reverse(all)
	launched := func(i int) string { return textOf(all[i].Created) }
	first := sort.Search(len(all), func(i int) bool { return launched(i) >= after })
	end := sort.Search(len(all), func(i int) bool { return launched(i) > after }) + size + 1
	for end < len(all) && launched(end) == launched(end-1) {
		end++
	}
	return all[first:min(end, len(all))]
}

var instanceListing = listing{kind: instances, set: "reservationSet", ids: "InstanceId", filters: map[string]string{
	"instance-id": "instanceId", "instance-state-name": "instanceState.name",
	"instance-state-code": "instanceState.code",
	"instance-type":       "instanceType", "image-id": "imageId", "key-name": "keyName",
	"launch-index": "amiLaunchIndex",
	"launch-time":  "launchTime", "availability-zone": "placement.availabilityZone", "tenancy": "placement.tenancy",
	"architecture": "architecture", "client-token": "clientToken", "reservation-id": "reservationId",
	"owner-id": "ownerId", "subnet-id": "subnetId", "vpc-id": "vpcId", "private-ip-address": "privateIpAddress",
	"private-dns-name": "privateDnsName", "ip-address": "ipAddress", "dns-name": "dnsName", "reason": "reason",
	"state-reason-code": "stateReason.code", "state-reason-message": "stateReason.message", "platform": "platform",
	"group-id": "groupSet.groupId", "group-name": "groupSet.groupName", "instance.group-id": "groupSet.groupId",
	"instance.group-name": "groupSet.groupName", "root-device-name": "rootDeviceName", "hypervisor": "hypervisor",
	"root-device-type": "rootDeviceType", "virtualization-type": "virtualizationType",
	"monitoring-state": "monitoring.state", "instance-lifecycle": "instanceLifecycle",

	"block-device-mapping.volume-id":   "blockDeviceMapping.ebs.volumeId",
	"block-device-mapping.device-name": "blockDeviceMapping.deviceName",
	"block-device-mapping.status":      "blockDeviceMapping.ebs.status",

	"network-interface.network-interface-id":         "networkInterfaceSet.networkInterfaceId",
	"network-interface.mac-address":                  "networkInterfaceSet.macAddress",
	"network-interface.subnet-id":                    "networkInterfaceSet.subnetId",
	"network-interface.vpc-id":                       "networkInterfaceSet.vpcId",
	"network-interface.group-id":                     "networkInterfaceSet.groupSet.groupId",
	"network-interface.group-name":                   "networkInterfaceSet.groupSet.groupName",
	"network-interface.private-ip-address":           "networkInterfaceSet.privateIpAddress",
	"network-interface.addresses.private-ip-address": "networkInterfaceSet.privateIpAddress",
}}

// ofReservation is how many of the first entries of instanceFields belong to the reservation. Filters see them too.
const ofReservation = 4

func (r *request) describeInstances(ctx context.Context) (fields, error) {
	all, err := r.someInstances(r.candidates)
	if err != nil {
		return nil, err
	}
	var rows []row
	for _, in := range all {
		f := r.factsOf(in)
		rows = append(rows, row{
			id: in.id, order: fmt.Sprintf("%s %s %04d %s", textOf(f.Launched), f.Reservation, f.Index, in.id),
			describe: func() fields { return r.instanceFields(in, f) },
		})
	}
	items, next, err := r.page(ctx, instanceListing, rows)
	return fields{"reservationSet", inReservations(items), "nextToken", next}, err
}

// inReservations groups consecutive instances by their reservation.
func inReservations(items []fields) (all []fields) {
	for len(items) > 0 {
		head := items[0][:ofReservation:ofReservation]
		var members []fields
		for ; len(items) > 0 && items[0].text("reservationId") == head.text("reservationId"); items = items[1:] {
			members = append(members, items[0][ofReservation:])
		}
		all = append(all, append(head, "groupSet", []fields{}, "instancesSet", members))
	}
	return all
}

// rootDevice is the name of every root disk.
const rootDevice = "/dev/vda"

func (r *request) instanceFields(in instance, f *facts) fields {
	all := fields{
		"reservationId", f.Reservation, "ownerId", r.account(),
		"instanceId", in.id, "imageId", f.Image, "instanceState", in.state().fields(), "instanceType", f.Type,
		"keyName", f.Key, "amiLaunchIndex", f.Index, "launchTime", f.Launched, "clientToken", f.Token,
		"placement", fields{"availabilityZone", f.Zone, "groupName", alwaysText(""), "tenancy", "default"},
		"monitoring", fields{"state", "disabled"}, "architecture", f.Arch, "rootDeviceType", "ebs",
		"rootDeviceName", rootDevice, "virtualizationType", "hvm", "ebsOptimized", false, "dnsName", alwaysText(""),
		"productCodes", []fields{}, "stateReason", reasonOf(in), "tagSet", tagSet(f.Tags),
	}
	s := in.server
	if in.state() == terminated {
		return append(all, "groupSet", []fields{}, "blockDeviceMapping", []fields{}, "networkInterfaceSet", []fields{})
	}
	nics := r.interfacesOf(s)
	if len(nics) > 0 {
		all = append(all, "subnetId", nics[0].text("subnetId"), "vpcId", r.vpc(),
			"privateIpAddress", nics[0].text("privateIpAddress"), "sourceDestCheck", nics[0].text("sourceDestCheck"))
	}
	return append(all, "privateDnsName", s.Block().Name, "groupSet", r.groupsOf(s),
		"blockDeviceMapping", r.devicesOf(s), "networkInterfaceSet", nics, "metadataOptions", metadataOptionsOf(s))
}

// reasonOf returns why an instance is terminated or in error, or nil.
func reasonOf(in instance) fields {
	code, message := "Client.UserInitiatedShutdown", "User initiated shutdown"
	switch s := in.server; {
	case s != nil && s.Fault == nil:
		return nil
	case s != nil && s.Fault.Code == plan.CodeNoValidHost:
		code, message = "Server.InsufficientInstanceCapacity", s.Fault.Message
	case s != nil:
		code, message = "Server.InternalError", s.Fault.Message
	}
	return fields{"code", code, "message", code + ": " + message}
}

var statusListing = listing{kind: instances, set: "instanceStatusSet", filters: map[string]string{
	"availability-zone": "availabilityZone", "instance-state-name": "instanceState.name",
	"instance-state-code": "instanceState.code", "instance-status.status": "instanceStatus.status",
	"system-status.status": "systemStatus.status", "instance-status.reachability": "instanceStatus.details.status",
	"system-status.reachability": "systemStatus.details.status",
}}

// describeInstanceStatus says whether the hosts answer. Nothing here probes a guest's network.
func (r *request) describeInstanceStatus(ctx context.Context) (fields, error) {
	all, err := r.someInstances(r.Entries())
	if err != nil {
		return nil, err
	}
	check := func(passed bool) fields {
		status, result := "impaired", "failed"
		if passed {
			status, result = "ok", "passed"
		}
		return fields{"status", status, "details", []fields{{"name", "reachability", "status", result}}}
	}
	var rows []row
	for _, in := range all {
		system, own := fields{"status", "not-applicable"}, fields{"status", "not-applicable"}
		if in.state() == running {
			host := r.Observed.Hosts[in.server.Have.Host]
			reachable := host != nil && host.Reachable
			system, own = check(reachable), check(reachable && in.server.Fault == nil)
		} else if !r.flag("IncludeAllInstances") {
			continue
		}
		rows = append(rows, rowOf(in.id, "", fields{
			"instanceId", in.id, "availabilityZone", r.factsOf(in).Zone, "instanceState", in.state().fields(),
			"systemStatus", system, "instanceStatus", own,
		}))
	}
	return r.answer(ctx, statusListing, rows)
}
