package check

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

type object = map[string]any

// outcome implements expr.Outcome. It builds each value when a check first reads it. A tenant sees its own instances,
// and of the hosts only what the catalog shows.
type outcome struct {
	given   *input.Given
	future  *placement.Fleet
	jobs    []*draft.Job
	summary plan.Summary
	// lacksBlock is set when a check reads an instance block that the spec doesn't have.
	lacksBlock bool

	plan   object
	blocks map[spec.Address][]*spec.Instance
	jobsOf map[spec.Address][]*draft.Job
	values map[[2]string]any // by block and key
}

// Plan returns the counts of the plan and, for the host stack, the hosts and their headroom.
func (o *outcome) Plan() map[string]any {
	if o.plan != nil {
		return o.plan
	}
	s, hosts, room := o.summary, object{}, object{}
	if o.given.Options.Tenant == "" {
		hosts, room = o.hosts(), headrooms(o.given, o.future)
	}
	o.plan = object{
		"create": float64(s.Create), "terminate": float64(s.Terminate), "interrupt": float64(s.Interrupt),
		"migrate": float64(s.Live + s.Cold + s.Evacuate), "unplaced": float64(s.Unplaced),
		"lost_disks": float64(s.LostDisks), "hosts": hosts, "headroom": room,
	}
	return o.plan
}

func (o *outcome) hosts() object {
	all := object{}
	for _, h := range o.future.Hosts {
		block := o.given.Index.Hosts[h.Address]
		if block == nil {
			continue
		}
		v, used := o.host(h.Address).(object), h.Used()
		v["mode"] = string(o.given.State.ModeOf(block))
		v["vcpus"], v["ram"] = float64(h.Limits.VCPUs), float64(h.Limits.MemoryMiB)
		v["used_vcpus"], v["used_ram"] = float64(used.VCPUs), float64(used.MemoryMiB)
		v["instances"] = float64(used.Instances)
		all[h.Name] = v
	}
	return all
}

// Instances returns the instances of a block as they will be.
func (o *outcome) Instances(block spec.Address, key string) (any, error) {
	if v, ok := o.values[[2]string{string(block), key}]; ok {
		return v, nil
	}
	if o.blocks == nil {
		o.index()
	}
	elements := o.blocks[block]
	if len(elements) == 0 {
		o.lacksBlock = true
		return nil, fmt.Errorf("%s isn't part of this plan", block)
	}
	list, byKey := make([]any, len(elements)), object{}
	for i, in := range elements {
		list[i] = o.instance(in)
		if text, err := strconv.Unquote(strings.Trim(refs.Key(in.Address), "[]")); err == nil {
			byKey[text] = list[i]
		}
	}
	v := map[string]any{"": list[0], spec.KeyCount: list, spec.KeyForEach: byKey}[key]
	o.values[[2]string{string(block), key}] = v
	return v, nil
}

func (o *outcome) index() {
	o.blocks, o.jobsOf = map[spec.Address][]*spec.Instance{}, map[spec.Address][]*draft.Job{}
	o.values = map[[2]string]any{}
	for i := range o.given.Spec.Instances {
		if in := &o.given.Spec.Instances[i]; in.Address.Tenant() == o.given.Options.Tenant {
			block := in.Address.Block()
			o.blocks[block] = append(o.blocks[block], in)
		}
	}
	for _, j := range o.jobs {
		if !j.Dropped {
			o.jobsOf[j.Op.Instance] = append(o.jobsOf[j.Op.Instance], j)
		}
	}
}

// planned returns the record of an instance after its jobs, with its host. It is empty if there will be none.
func (o *outcome) planned(a spec.Address) (will state.Instance) {
	if have, ok := o.given.State.Instances.Get(string(a)); ok {
		will = *have
	}
	for _, j := range o.jobsOf[a] {
		if j.Op.Action == state.Create && j.Op.Build != nil {
			will = *j.Op.Build
		} else if j.Op.Action == state.Rewire {
			will.NICs = j.Op.Build.NICs
		}
		if j.To >= 0 {
			will.Host = o.future.Hosts[j.To].Address
		} else if j.Vacates() {
			will.Host = ""
		}
	}
	return will
}

func (o *outcome) instance(in *spec.Instance) object {
	will, index := o.planned(in.Address), o.given.Index
	nics := make([]any, len(in.NICs))
	from, _ := port.Pair(in, will.NICs)
	for i, n := range in.NICs {
		nic := object{
			"name": n.Name, "fixed_ip": orNull(n.FixedIP), "mac": orNull(n.MAC),
			"network": named(index.Networks[n.Network]),
		}
		if at := from[i]; at >= 0 && will.NICs[at].Network == n.Network {
			have := will.NICs[at]
			nic["name"], nic["fixed_ip"], nic["mac"] = have.Name, orNull(n.FixedIP, have.IP), orNull(n.MAC, have.MAC)
		}
		nics[i] = nic
	}
	flavor := named(index.Flavors[in.Flavor])
	if f := index.Flavors[in.Flavor]; f != nil {
		v := flavor.(object)
		v["vcpus"], v["ram"], v["disk"] = float64(f.VCPUs), float64(f.RAM), float64(f.Disk)/1024
	}
	return object{
		"address": string(in.Address), "name": in.Name, "state": string(in.State), "uuid": orNull(will.UUID),
		"metadata": texts(in.ShownMetadata()), "nic": nics, "host": o.host(will.Host), "flavor": flavor,
		"zone": named(index.Zones[in.Zone]), "image": named(index.Images[in.Image]),
	}
}

func (o *outcome) host(a spec.Address) any {
	if a == "" {
		return nil
	}
	v := object{"address": string(a), "name": o.given.HostName(a), "zone": nil, "labels": object{}}
	isOwner := o.given.Options.Tenant == ""
	if h := o.given.Index.Hosts[a]; h != nil && (isOwner || h.Sharing.Shares(a)) {
		v["labels"] = texts(h.Labels)
		if z := o.given.Index.Zones[h.Zone]; z != nil && (isOwner || z.Sharing.Shares(z.Address)) {
			v["zone"] = named(z)
		}
	}
	return v
}

// named returns the address and name of a block, or null.
func named[T any, B spec.Block[T]](block B) any {
	if block == nil {
		return nil
	}
	return object{"address": string(block.Head().Address), "name": block.Head().Name}
}

// orNull returns the first text that isn't empty, or null.
func orNull(choices ...string) any {
	for _, s := range choices {
		if s != "" {
			return s
		}
	}
	return nil
}

func texts(m map[string]string) object {
	v := make(object, len(m))
	for key, text := range m {
		v[key] = text
	}
	return v
}
