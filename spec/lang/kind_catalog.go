package lang

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// This file describes the blocks that instances are built from: flavors, images, server groups and keypairs.

var flavorTable = (&table[spec.Flavor]{
	kindName: "flavor",
	doc:      "The size of an instance.",
	fields: []field[spec.Flavor]{
		nameField(func(f *spec.Flavor) *string { return &f.Name }),
		intField("vcpus", 1, 4096, func(f *spec.Flavor) *int { return &f.VCPUs }).mandatory().withDoc("virtual CPUs"),
		sizeField("ram", 1, 1, func(f *spec.Flavor) *spec.MiB { return &f.RAM }).mandatory().withDoc("memory"),
		sizeField("disk", 1024, 0, func(f *spec.Flavor) *spec.MiB { return &f.Disk }).
			withDefaultDoc("0, as large as the image").withDoc("root disk"),
		sizeField("ephemeral", 1024, 0, func(f *spec.Flavor) *spec.MiB { return &f.Ephemeral }).
			withDefaultDoc("0").withDoc("second, empty disk"),
		sizeField("swap", 1, 0, func(f *spec.Flavor) *spec.MiB { return &f.Swap }).
			withDefaultDoc("0").withDoc("swap disk"),
		intField("max_vcpus", 1, 4096, func(f *spec.Flavor) *int { return &f.MaxVCPUs }).
			withDefaultDoc("vcpus").withDoc("most vCPUs that a resize can give a running instance").
			withCheck(func(a *arg, f *spec.Flavor) {
				if f.MaxVCPUs < f.VCPUs {
					a.invalid("max_vcpus is %d, less than the %d vcpus that the flavor has.", f.MaxVCPUs, f.VCPUs)
				}
			}),
		sizeField("max_ram", 1, 1, func(f *spec.Flavor) *spec.MiB { return &f.MaxRAM }).
			withDefaultDoc("ram").withDoc("most memory that a resize can give a running instance").
			withCheck(func(a *arg, f *spec.Flavor) {
				if f.MaxRAM < f.RAM {
					a.invalid("max_ram is %d MiB, less than the %d of ram that the flavor has.", f.MaxRAM, f.RAM)
				}
			}),
		textMapField("extra_specs", func(f *spec.Flavor) *map[string]string { return &f.ExtraSpecs }).
			withDoc("requirements on the host, with Nova's keys and operators, " +
				"[hardware](../guests/hardware.md) and limits").
			withCheck(func(a *arg, f *spec.Flavor) { a.checkExtraSpecs(f.ExtraSpecs) }),
		sharedField(func(f *spec.Flavor) *spec.Sharing { return &f.Sharing }),
	},
	newValue:    func(b *block) spec.Flavor { return spec.Flavor{Source: b.source()} },
	setIdentity: func(f *spec.Flavor, a spec.Address, name string) { f.Address, f.Name = a, orDefault(f.Name, name) },
	check:       (*checker).checkFlavor,
	typ:         flavorType,
	value:       flavorValue,
}).build("flavor")

// The values of format and compression for the source of an image or a volume.
var (
	diskFormats  = []string{"qcow2", "raw", "vmdk", "vdi", "vhd", "vhdx", "ova", spec.FormatOVF}
	compressions = []string{"gz", "xz", "zst", "bz2", spec.Uncompressed}
)

var imageTable = (&table[spec.Image]{
	kindName: "image",
	doc:      "A disk image, which backs root disks, or an ISO for CD-ROM drives.",
	fields: []field[spec.Image]{
		nameField(func(i *spec.Image) *string { return &i.Name }),
		urlField("source", func(i *spec.Image) *string { return &i.Location }).
			mandatory().withDoc("an http(s) URL, a file's path relative to the folder, or `upload:sha256:<hex>`").
			withCheck((*arg).readImageSource),
		urlField("checksum", func(i *spec.Image) *string { return &i.Checksum }).
			withDefaultDoc("the content that is found first").
			withDoc("`sha256:<hex>`, `sha512:<hex>`, or the URL of a published list such as SHA256SUMS; " +
				"false accepts an http source without one").
			withCheck((*arg).readChecksum).
			orFalse(func(i *spec.Image, isFalse bool) { i.Checksum, i.Unverified = "", isFalse }),
		enumField("format", slices.Concat(diskFormats, []string{spec.FormatISO}), nil,
			func(i *spec.Image) *string { return &i.Format }).
			withDefaultDoc(`by the file's name, else "qcow2"`).withDoc("file format"),
		enumField("compression", compressions, nil, func(i *spec.Image) *string { return &i.Compression }).
			withDefaultDoc("by the file's name").
			withDoc("how the file is packed; `checksum` is that of the packed file"),
		sizeField("min_disk", 1024, 0, func(i *spec.Image) *spec.MiB { return &i.MinDisk }).
			withDefaultDoc("0").withDoc("minimum size of the root disk"),
		sizeField("min_ram", 1, 0, func(i *spec.Image) *spec.MiB { return &i.MinRAM }).
			withDefaultDoc("0").withDoc("minimum memory"),
		textMapField("properties", func(i *spec.Image) *map[string]string { return &i.Properties }).
			withDoc("Nova's image properties, which select virtual hardware and suitable hosts").
			withCheck(func(a *arg, i *spec.Image) { a.checkImageProperties(i) }),
		sharedField(func(i *spec.Image) *spec.Sharing { return &i.Sharing }),
	},
	nested: []nestedBlock[spec.Image]{
		nestBlock(blockInfo{name: "precache", max: 1,
			doc: "copies the image to hosts before it is needed; an empty block means all hosts and pools"},
			precacheTable, nil,
			func(i *spec.Image) { i.Precache = nil },
			func(_ *arg, i *spec.Image, _ string, p spec.Precache) { i.Precache = &p }),
	},
	newValue:    func(b *block) spec.Image { return spec.Image{Source: b.source()} },
	setIdentity: func(i *spec.Image, a spec.Address, name string) { i.Address, i.Name = a, orDefault(i.Name, name) },
	check:       (*checker).checkImage,
	typ:         imageType,
	value:       imageValue,
}).build("image")

var updateTable = newBodyTable("update block",
	intField("max_parallel", 1, 1<<20, func(u *spec.Update) *int { return &u.MaxParallel }).
		withDefaultDoc("1").withDoc("how many instances may be interrupted at once"),
	durationField("min_healthy_time", func(u *spec.Update) *time.Duration { return &u.MinHealthyTime }).
		withDefaultDoc("\"10s\"").
		withDoc("how long a restarted guest must run and stay ready before the next is interrupted"),
	boolField("auto_revert", func(u *spec.Update) *bool { return &u.AutoRevert }).withDefaultDoc("false").
		withDoc("gives a guest that doesn't get ready its old disks or size back"),
)

func newUpdate() spec.Update {
	return spec.Update{MaxParallel: 1, MinHealthyTime: spec.DefaultMinHealthyTime}
}

var groupTable = (&table[spec.ServerGroup]{
	kindName: "server_group",
	doc:      "Keeps instances on the same host, or on different hosts.",
	fields: []field[spec.ServerGroup]{
		nameField(func(g *spec.ServerGroup) *string { return &g.Name }),
		enumField("policy", []spec.Policy{spec.Affinity, spec.AntiAffinity, spec.SoftAffinity, spec.SoftAntiAffinity},
			nil, func(g *spec.ServerGroup) *spec.Policy { return &g.Policy }).
			mandatory().withDoc("affinity: one host; anti-affinity: a host each; soft-: where possible"),
		intField("max_server_per_host", 1, 1<<20, func(g *spec.ServerGroup) *int { return &g.MaxServerPerHost }).
			withDefaultDoc("1").withDoc("with anti-affinity: how many instances may share a host"),
		boolField("split_while_moving", func(g *spec.ServerGroup) *bool { return &g.SplitWhileMoving }).
			withDefaultDoc("false").
			withDoc("with affinity: lets the group span two hosts while it moves"),
		sharedField(func(g *spec.ServerGroup) *spec.Sharing { return &g.Sharing }),
	},
	nested: []nestedBlock[spec.ServerGroup]{
		nestBlock(blockInfo{name: "update", max: 1, doc: "limits rolling updates of the group"},
			updateTable, newUpdate,
			func(g *spec.ServerGroup) { g.Update = nil },
			func(a *arg, g *spec.ServerGroup, _ string, u spec.Update) { g.Update = &u }),
	},
	newValue: func(b *block) spec.ServerGroup { return spec.ServerGroup{Source: b.source()} },
	setIdentity: func(g *spec.ServerGroup, a spec.Address, name string) {
		g.Address, g.Name = a, orDefault(g.Name, name)
	},
	check: (*checker).checkGroup,
	typ:   groupType,
	value: groupValue,
}).build("server_group")

var keypairTable = (&table[spec.Keypair]{
	kindName: "keypair",
	doc:      "A public key for the guest's first user.",
	fields: []field[spec.Keypair]{
		nameField(func(k *spec.Keypair) *string { return &k.Name }),
		textField("public_key", func(k *spec.Keypair) *string { return &k.PublicKey }).
			mandatory().withDoc("a line in OpenSSH's format, often file(\"ops.pub\")").
			withCheck(func(a *arg, k *spec.Keypair) { k.PublicKey = a.publicKey(k.PublicKey) }),
		sharedField(func(k *spec.Keypair) *spec.Sharing { return &k.Sharing }),
	},
	newValue:    func(b *block) spec.Keypair { return spec.Keypair{Source: b.source()} },
	setIdentity: func(k *spec.Keypair, a spec.Address, name string) { k.Address, k.Name = a, orDefault(k.Name, name) },
	typ:         keypairType,
	value:       keypairValue,
}).build("keypair")
