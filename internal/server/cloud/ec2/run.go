package ec2

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/spec"
)

// The attributes that make a request idempotent.
const (
	attrToken      = "ec2:client_token"
	attrParameters = "ec2:parameters" // a digest of those of the first request
	maxToken       = 64
)

// lockReason is the lock that stands for termination protection.
const lockReason = "termination protection"

// takeTurn waits until no other request of the account works with the key, and refreshes the view.
func (r *request) takeTurn(key string) (done func()) {
	turn := &r.frontend.turns[crc32.ChecksumIEEE([]byte(r.Tenant+key))%uint32(len(r.frontend.turns))]
	turn.Lock()
	r.Refresh()
	return turn.Unlock
}

// once makes requests with the same client token take turns until done is called. It returns the attributes for the
// request's new objects, or the objects of a kind that an earlier request has made.
func (r *request) once(kind string) (attributes map[string]string, made []*state.Object, done func(), err error) {
	token := r.get("ClientToken")
	if token == "" {
		return nil, nil, func() {}, nil
	} else if len(token) > maxToken {
		return nil, nil, func() {}, invalidValue("ClientToken", token, "It has 64 characters at most.")
	}
	done = r.takeTurn(token)
	given := maps.Clone(r.params)
	for _, name := range []string{"DryRun", "Version", "UserData"} { // A digest would let readers guess at user data.
		delete(given, name)
	}
	sum := digest(fmt.Appendf(nil, "%q", map[string]string(given)))[:16]
	for o := range r.State.ObjectsOf(r.Tenant, kind) {
		if o.Attributes[attrToken] != token {
			continue
		}
		if made = append(made, o); o.Attributes[attrParameters] != sum {
			err = fail("IdempotentParameterMismatch", "The client token %s was used with other parameters.", token)
		}
	}
	return map[string]string{attrToken: token, attrParameters: sum}, made, done, err
}

func (r *request) runInstances(ctx context.Context) (fields, error) {
	if err := r.need("ImageId", "MinCount", "MaxCount"); err != nil {
		return nil, err
	}
	attributes, before, done, err := r.once("instance")
	defer done()
	if err != nil {
		return nil, err
	}
	if made := r.launchedBefore(before); len(made) > 0 {
		return r.reservation(made), nil
	}
	l, err := r.launch()
	if err != nil {
		return nil, err
	}
	l.Attributes = attributes
	servers, err := r.Launch(ctx, l)
	if err != nil {
		if cloud.AsError(err).Reason == cloud.OverQuota {
			return nil, fail("InstanceLimitExceeded", "%s", cloud.AsError(err).Message)
		}
		return nil, codes{cloud.InUse: "InvalidIPAddress.InUse"}.apply(err)
	}
	var made []instance
	for _, s := range servers {
		made = append(made, instance{id: instances.id(s.ID), server: s})
	}
	return r.reservation(made), nil
}

// launchedBefore returns the instances of objects, and the terminated ones that had the request's client token.
func (r *request) launchedBefore(objects []*state.Object) (made []instance) {
	token := r.get("ClientToken")
	if token == "" {
		return nil
	}
	for _, o := range objects {
		if s := r.ServerAt(o.Address); s != nil {
			made = append(made, instance{id: instances.id(s.ID), server: s})
		}
	}
	for _, in := range r.allRemembered() {
		if in.past.Token == token && !slices.ContainsFunc(made, func(live instance) bool { return live.id == in.id }) {
			made = append(made, in)
		}
	}
	slices.SortFunc(made, func(a, b instance) int { return cmp.Compare(r.factsOf(a).Index, r.factsOf(b).Index) })
	return made
}

// reservation describes the instances of one request.
func (r *request) reservation(made []instance) fields {
	var items []fields
	for _, in := range made {
		items = append(items, r.instanceFields(in, r.factsOf(in)))
	}
	return inReservations(items)[0]
}

// launch translates the parameters of RunInstances.
func (r *request) launch() (l cloud.Launch, err error) {
	l.Min, l.Max, l.Zone = r.count("MinCount"), r.count("MaxCount"), r.get("Placement.AvailabilityZone")
	if l.Min == 0 || l.Min > l.Max {
		return l, invalidValue("MinCount", r.get("MinCount"), "Expected a number from 1 to MaxCount.")
	}
	image, err := r.image(r.get("ImageId"))
	if err != nil {
		return l, err
	} else if image.Status != cloud.ImageActive {
		return l, fail("InvalidAMIID.Unavailable", "The image '%s' is %s.", r.get("ImageId"), imageStates[image.Status])
	}
	flavor, err := r.instanceType("InstanceType", cmp.Or(r.get("InstanceType"), "m1.small")) // EC2's default
	if err != nil {
		return l, err
	}
	l.Image, l.Flavor = image.ID, flavor.ID
	l.Keypair = r.get("KeyName")
	if l.Keypair != "" {
		if _, err := findNamed(r, keyPairs, r.Keypairs(), l.Keypair); err != nil {
			return l, err
		}
	}
	l.UserData, err = r.decoded("UserData")
	if err != nil {
		return l, err
	}
	if err := cmp.Or(r.setInterfaces(&l), r.setGroups(&l), r.setVolumes(&l, flavor.Block, image)); err != nil {
		return l, err
	}
	tags, err := r.newTags(instances, volumes.resource)
	l.Name = cmp.Or(tags[nameTag], "instance")
	l.Extend = func(p *state.Put) ([]state.Put, error) {
		if tags[nameTag] == "" {
			p.Block.Instance.Name = instances.id(p.ID)
		}
		if r.flag("DisableApiTermination") {
			p.Block.Instance.Locked = lockReason
		}
		return nil, cmp.Or(tagServer(p, p.ID, tags), r.setMetadataOptions(p, "MetadataOptions."))
	}
	return l, err
}

func (r *request) instanceType(param, name string) (cloud.Item[spec.Flavor], error) {
	flavor, err := r.Flavors().Named("Instance type", name, r.Tenant)
	if err != nil && cloud.AsError(err).Kind == cloud.NotFound {
		err = invalidValue(param, name, "DescribeInstanceTypes lists the types.")
	}
	return flavor, err
}

// setInterfaces sets the NICs. Without any, an instance is on the only network, or on the one named "default".
func (r *request) setInterfaces(l *cloud.Launch) error {
	given, networks := r.structs("NetworkInterface"), r.Networks()
	plain := params{"SubnetId": r.get("SubnetId"), "PrivateIpAddress": r.get("PrivateIpAddress")}
	switch asked := plain["SubnetId"]+plain["PrivateIpAddress"] != ""; {
	case len(given) > 0 && asked:
		return fail("InvalidParameterCombination",
			"Network interfaces and an instance-level subnet or address may not be specified on the same request.")
	case len(given) == 0 && (asked || len(networks) > 0):
		given = []params{plain}
	}
	slices.SortStableFunc(given, func(a, b params) int { return a.count("DeviceIndex") - b.count("DeviceIndex") })
	l.NICs = []spec.NIC{}
	for _, nic := range given {
		network, ok := r.defaultNetwork()
		if id := nic.get("SubnetId"); id != "" {
			var err error
			if network, err = find(subnets, networks, id); err != nil {
				return err
			}
		} else if !ok {
			return fail("MissingInput", "There is no default subnet: specify one. DescribeSubnets lists them.")
		}
		l.NICs = append(l.NICs, spec.NIC{Network: network.Address, FixedIP: nic.get("PrivateIpAddress")})
	}
	return nil
}

// setGroups sets the security groups. They apply to all interfaces of an instance.
func (r *request) setGroups(l *cloud.Launch) error {
	ids, all := r.list("SecurityGroupId"), r.SecurityGroups()
	for i, nic := range r.structs("NetworkInterface") {
		own := slices.Sorted(slices.Values(nic.list("SecurityGroupId")))
		if (i > 0 || len(ids) > 0) && !slices.Equal(own, ids) {
			return fail("InvalidParameterCombination", "All network interfaces of an instance have the same security "+
				"groups here: name them for each interface, and not for the instance.")
		}
		ids = own
	}
	for _, id := range ids {
		group, err := find(groups, all, id)
		if err != nil {
			return err
		}
		l.SecurityGroups = append(l.SecurityGroups, group.ID)
	}
	for _, name := range r.list("SecurityGroup") {
		group, err := findNamed(r, groups, all, name)
		if err != nil {
			return err
		}
		l.SecurityGroups = append(l.SecurityGroups, group.ID)
	}
	return nil
}
