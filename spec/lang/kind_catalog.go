package lang

import (
	"net/netip"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// The blocks that instances are made of: flavors, images, networks, groups, keypairs.

var flavorTable = (&table[spec.Flavor]{
	kindName: "flavor",
	doc:      "A size of instance.",
	fields: []field[spec.Flavor]{
		nameField(func(f *spec.Flavor) *string { return &f.Name }),
		intField("vcpus", 1, 4096, func(f *spec.Flavor) *int { return &f.VCPUs }).must().is("virtual CPUs"),
		sizeField("ram", 1, 1, func(f *spec.Flavor) *spec.MiB { return &f.RAM }).must().is("memory"),
		sizeField("disk", 1024, 0,
			func(f *spec.Flavor) *spec.MiB { return &f.Disk }).or("0, as large as the image").is("root disk"),
		sizeField("ephemeral", 1024, 0,
			func(f *spec.Flavor) *spec.MiB { return &f.Ephemeral }).or("0").is("second, empty disk"),
		sizeField("swap", 1, 0, func(f *spec.Flavor) *spec.MiB { return &f.Swap }).or("0").is("swap disk"),
		intField("max_vcpus", 1, 4096, func(f *spec.Flavor) *int { return &f.MaxVCPUs }).or("vcpus").is(
			"how many its instances can be given while they run, by another flavor").
			checked(func(a *arg, f *spec.Flavor) {
				if f.MaxVCPUs < f.VCPUs {
					a.invalid("max_vcpus is %d, less than the %d vcpus that the flavor has.", f.MaxVCPUs, f.VCPUs)
				}
			}),
		sizeField("max_ram", 1, 1, func(f *spec.Flavor) *spec.MiB { return &f.MaxRAM }).or("ram").is(
			"how much memory they can be given while they run").
			checked(func(a *arg, f *spec.Flavor) {
				if f.MaxRAM < f.RAM {
					a.invalid("max_ram is %d MiB, less than the %d of ram that the flavor has.", f.MaxRAM, f.RAM)
				}
			}),
		textsField("extra_specs", func(f *spec.Flavor) *map[string]string { return &f.ExtraSpecs }).is(
			"what the host must have, in Nova's words and operators").
			checked(func(a *arg, f *spec.Flavor) { a.checkExtraSpecs(f.ExtraSpecs) }),
	},
	start:    func(b *block) spec.Flavor { return spec.Flavor{Source: b.source()} },
	identify: func(f *spec.Flavor, a spec.Address, name string) { f.Address, f.Name = a, orDefault(f.Name, name) },
	finish:   (*checker).flavor,
	typ:      flavorType,
	value:    flavorValue,
}).built("flavor")

var imageTable = (&table[spec.Image]{
	kindName: "image",
	doc:      "A disk image that root disks are overlays of.",
	fields: []field[spec.Image]{
		nameField(func(i *spec.Image) *string { return &i.Name }),
		urlField("source", func(i *spec.Image) *string { return &i.Location }).must().is(
			"an http(s) URL, or a file's path, relative to the folder").
			checked((*arg).readImageSource),
		urlField("checksum", func(i *spec.Image) *string {
			return &i.Checksum
		}).or("the content that is found first").is(
			"\"sha256:<hex>\", \"sha512:<hex>\", or the address of a published list such as SHA256SUMS").
			checked((*arg).readChecksum),
		enumField("format", []string{"qcow2", "raw"}, nil, func(i *spec.Image) *string {
			return &i.Format
		}).or(`"qcow2"`).is("never guessed from the content"),
		sizeField("min_disk", 1024, 0,
			func(i *spec.Image) *spec.MiB { return &i.MinDisk }).or("0").is("smallest root disk that it fits on"),
		sizeField("min_ram", 1, 0,
			func(i *spec.Image) *spec.MiB { return &i.MinRAM }).or("0").is("least memory that it runs with"),
		textsField("properties", func(i *spec.Image) *map[string]string { return &i.Properties }).is(
			"Nova's image properties: what machine its guests get, and which hosts will do").
			checked(func(a *arg, i *spec.Image) { a.checkImageProperties(i) }),
	},
	nested: []nested[spec.Image]{
		nest(blockInfo{name: "precache", max: 1,
			doc: "where it is kept ready before anything is built from it; an empty block says everywhere"},
			precacheTable, nil,
			func(i *spec.Image) { i.Precache = nil }, func(_ *arg, i *spec.Image, _ string, p spec.Precache) {
				i.Precache = &p
			}),
	},
	start:    func(b *block) spec.Image { return spec.Image{Source: b.source(), Format: "qcow2"} },
	identify: func(i *spec.Image, a spec.Address, name string) { i.Address, i.Name = a, orDefault(i.Name, name) },
	finish:   (*checker).image,
	typ:      imageType,
	value:    imageValue,
}).built("image")

var networkTable = (&table[spec.Network]{
	kindName: "network",
	doc:      "What a NIC is plugged into. Exactly one of bridge, physical_network and libvirt_network is written.",
	fields: []field[spec.Network]{
		nameField(func(n *spec.Network) *string { return &n.Name }),
		textField("bridge", func(n *spec.Network) *string { return &n.Bridge }).is(
			"a bridge with this name on every host").
			checked(checkBridge),
		textField("physical_network", func(n *spec.Network) *string { return &n.PhysicalNetwork }).is(
			"a key of the hosts' bridge_mappings"),
		textField("libvirt_network", func(n *spec.Network) *string { return &n.LibvirtNetwork }).is(
			"a network that libvirt has on every host, such as \"default\""),
		textField("cidr", func(n *spec.Network) *string { return &n.CIDR }).or("no addresses are assigned").is(
			"the subnet").
			checked(func(a *arg, n *spec.Network) { a.checkCIDR(n.CIDR) }),
		textField("gateway", func(n *spec.Network) *string { return &n.Gateway }).is("the router's address in cidr"),
		newField("allocation_pool", "list of two addresses", setAllocationPool).is("first and last address to assign"),
		newField("dns", "list of addresses",
			setDNS).is("name servers for the guests; a guest gets such an address only by fixed_ip"),
		intField("mtu", 68, 65535,
			func(n *spec.Network) *int { return &n.MTU }).or("the bridge's").is("largest packet"),
	},
	start:    func(b *block) spec.Network { return spec.Network{Source: b.source()} },
	identify: func(n *spec.Network, a spec.Address, name string) { n.Address, n.Name = a, orDefault(n.Name, name) },
	finish:   (*checker).network,
	typ:      networkType,
	value:    networkValue,
}).built("network")

func (a *arg) checkCIDR(s string) {
	p, err := netip.ParsePrefix(s)
	switch {
	case err != nil:
		a.invalid("%q isn't a subnet: write one such as \"10.20.0.0/16\".", s)
	case p.Masked() != p:
		a.invalid("%q has bits behind its mask: the subnet is %q.", s, p.Masked().String())
	}
}

func setAllocationPool(a *arg, n *spec.Network) {
	list, ok := a.textList()
	if !ok {
		return
	}
	if len(list) != 2 {
		a.invalid("allocation_pool has two addresses, the first and the last, this has %d.", len(list))
		return
	}
	for _, s := range list {
		if _, err := netip.ParseAddr(s); err != nil {
			a.invalid("%q isn't an address.", s)
			return
		}
	}
	n.PoolFirst, n.PoolLast = list[0], list[1]
}

func setDNS(a *arg, n *spec.Network) {
	list, ok := a.textList()
	if !ok {
		return
	}
	for _, s := range list {
		if _, err := netip.ParseAddr(s); err != nil {
			a.invalid("%q isn't an address.", s)
			return
		}
	}
	n.DNS = list
}

var updateTable = body("update block",
	intField("max_parallel", 1, 1<<20,
		func(u *spec.Update) *int { return &u.MaxParallel }).or("1").is("how many may be interrupted at once"),
	durationField("min_healthy_time", func(u *spec.Update) *time.Duration {
		return &u.MinHealthyTime
	}).or("\"10s\"").is(
		"how long one that was restarted must run, without a reboot or pause, before the next is interrupted"),
)

func newUpdate() spec.Update {
	return spec.Update{MaxParallel: 1, MinHealthyTime: spec.DefaultMinHealthyTime}
}

var groupTable = (&table[spec.ServerGroup]{
	kindName: "server_group",
	doc:      "Relates instances to each other: together, or apart.",
	fields: []field[spec.ServerGroup]{
		nameField(func(g *spec.ServerGroup) *string { return &g.Name }),
		enumField("policy", []spec.Policy{spec.Affinity, spec.AntiAffinity, spec.SoftAffinity, spec.SoftAntiAffinity},
			nil,
			func(g *spec.ServerGroup) *spec.Policy { return &g.Policy }).must().is(
			"affinity: one host; anti-affinity: a host each; soft-: where possible"),
		intField("max_server_per_host", 1, 1<<20, func(g *spec.ServerGroup) *int {
			return &g.MaxServerPerHost
		}).or("1").is("with anti-affinity: how many may share a host"),
		boolField("split_while_moving", func(g *spec.ServerGroup) *bool {
			return &g.SplitWhileMoving
		}).or("false").is("with affinity: while the group moves as a whole, its members may be on the two hosts"),
	},
	nested: []nested[spec.ServerGroup]{
		nest(blockInfo{name: "update", max: 1, doc: "how many of the group may be interrupted at once"},
			updateTable, newUpdate,
			func(g *spec.ServerGroup) { g.Update = nil }, func(a *arg, g *spec.ServerGroup, _ string, u spec.Update) {
				g.Update = &u
			}),
	},
	start:    func(b *block) spec.ServerGroup { return spec.ServerGroup{Source: b.source()} },
	identify: func(g *spec.ServerGroup, a spec.Address, name string) { g.Address, g.Name = a, orDefault(g.Name, name) },
	finish:   (*checker).group,
	typ:      groupType,
	value:    groupValue,
}).built("server_group")

var keypairTable = (&table[spec.Keypair]{
	kindName: "keypair",
	doc:      "A public key for the guest's first user.",
	fields: []field[spec.Keypair]{
		nameField(func(k *spec.Keypair) *string { return &k.Name }),
		textField("public_key", func(k *spec.Keypair) *string { return &k.PublicKey }).must().is(
			"a line in OpenSSH's format, often file(\"ops.pub\")").
			checked(func(a *arg, k *spec.Keypair) { k.PublicKey = a.publicKey(k.PublicKey) }),
	},
	start:    func(b *block) spec.Keypair { return spec.Keypair{Source: b.source()} },
	identify: func(k *spec.Keypair, a spec.Address, name string) { k.Address, k.Name = a, orDefault(k.Name, name) },
	typ:      keypairType,
	value:    keypairValue,
}).built("keypair")
