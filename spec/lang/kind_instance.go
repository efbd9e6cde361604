package lang

import (
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/internal/attribute"
	"github.com/novaplan/novaplan/spec"
)

// maxExtraIPs limits the addresses of a NIC, because they are stored in its domain's metadata.
const maxExtraIPs = 32

var nicTable = newBodyTable("nic block",
	refField("network", "network", func(n *spec.NIC) *spec.Address { return &n.Network }).
		mandatory().withDoc("what it is plugged into"),
	textField("fixed_ip", func(n *spec.NIC) *string { return &n.FixedIP }).
		withDefaultDoc("assigned from the network's allocation_pool").withDoc("IP address").
		withCheck(func(a *arg, n *spec.NIC) { a.checkIP(n.FixedIP) }),
	textField("fixed_ipv6", func(n *spec.NIC) *string { return &n.FixedIPv6 }).
		withDefaultDoc("assigned from the network's ipv6_allocation_pool").withDoc("address in its ipv6_cidr").
		withCheck(func(a *arg, n *spec.NIC) { a.checkIP(n.FixedIPv6) }),
	addressListField("extra_ips", func(n *spec.NIC) *[]string { return &n.ExtraIPs }).
		withDoc("up to "+strconv.Itoa(maxExtraIPs)+" further addresses of the NIC, in either subnet").
		withCheck(func(a *arg, n *spec.NIC) {
			if len(n.ExtraIPs) > maxExtraIPs {
				a.invalid("A NIC has at most %d extra_ips, this has %d.", maxExtraIPs, len(n.ExtraIPs))
			}
		}),
	intField("vlan", 1, 4094, func(n *spec.NIC) *int { return &n.VLAN }).
		withDefaultDoc("untagged").withDoc("VLAN tag, which the host adds and removes").withCheck(checkTenantTag),
	textField("mac", func(n *spec.NIC) *string { return &n.MAC }).
		withDefaultDoc("derived from the address and the NIC's name").withDoc("MAC address").
		withCheck(checkMAC),
	textField("model", func(n *spec.NIC) *string { return &n.Model }).
		withDefaultDoc(`"virtio"`).withDoc("the emulated device").withValues(nicModels).
		withCheck(func(a *arg, n *spec.NIC) {
			if !slices.Contains(nicModels, n.Model) {
				a.invalid("There is no network card %q: it is %s.%s",
					n.Model, joinOr(nicModels), suggestWord(n.Model, nicModels))
			}
		}),
	trueByDefault("connected", func(n *spec.NIC) *bool { return &n.Disconnected }).
		withDoc("with false, the card has no link, as if its cable were pulled; it changes while the guest runs"),
	nicSlotField, portSecurityField, allowedAddressesField,
	allowField,
)

func checkMAC(a *arg, n *spec.NIC) {
	mac, err := net.ParseMAC(n.MAC)
	switch {
	case err != nil || len(mac) != 6:
		a.invalid("%q isn't a MAC address such as \"52:54:00:12:34:56\".", n.MAC)
	case mac[0]&1 == 1:
		a.invalid("%q is a multicast address: the first byte of a NIC's address is even.", n.MAC)
	default:
		n.MAC = mac.String()
	}
}

func isWord(s string) bool {
	return s != "" && strings.IndexFunc(s, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_' && r != '.'
	}) < 0
}

var lifecycleTable = newBodyTable("lifecycle block",
	boolField("prevent_destroy", func(l *spec.Lifecycle) *bool { return &l.PreventDestroy }).
		withDefaultDoc("false").withDoc("refuses any plan that would destroy the instance"),
	addressOnly(newField("ignore_changes", "list of attribute names", setIgnoreChanges)).
		withDoc("attributes whose changes are ignored, or `all`").withValues(attribute.Ignorable()),
)

func setIgnoreChanges(a *arg, l *spec.Lifecycle) {
	words, ok := readKeywords(a)
	if !ok {
		return
	}
	ignorable := attribute.Ignorable()
	for _, w := range words {
		if slices.Contains(sizeArguments, w) {
			a.invalid("A guest's size is ignored as a whole. Write flavor in place of %s, also if the instance has "+
				"no flavor argument.", w)
			return
		}
		if !slices.Contains(ignorable, w) {
			a.invalid("ignore_changes names attributes of the instance: %s. There is no %q.%s",
				joinOr(ignorable), w, didYouMean(w, ignorable))
			return
		}
	}
	l.IgnoreChanges = words
}

var offPolicies = []spec.WhenOff{spec.OffRestart, spec.OffStop, spec.OffLeave}

var instanceTable = (&table[spec.Instance]{
	kindName: "instance",
	doc:      "A virtual machine.",
	fields: []field[spec.Instance]{
		textField("name", func(i *spec.Instance) *string { return &i.Name }).
			withDefaultDoc("the label, with the key").withDoc("the guest's host name").
			withCheck(func(a *arg, i *spec.Instance) { a.checkGuestName(i.Name) }),
		refField("flavor", "flavor", func(i *spec.Instance) *spec.Address { return &i.Flavor }).
			withDefaultDoc("none; `vcpus` and `ram` are then required").withDoc("its size, and its extra specs"),
		ownSizeField("vcpus", func(s *ownSize) *bool { return &s.hasVCPUs }),
		ownSizeField("ram", func(s *ownSize) *bool { return &s.hasRAM }),
		ownSizeField("disk", func(s *ownSize) *bool { return &s.hasDisk }).
			withDefaultDoc("the flavor's, or else as large as the image"),
		refField("image", "image", func(i *spec.Instance) *spec.Address { return &i.Image }).
			withDefaultDoc("an empty root disk, or none with a boot volume").withDoc("what its root disk is made from"),
		refField("pool", "pool", func(i *spec.Instance) *spec.Address { return &i.Pool }).
			withDefaultDoc("see [Storage](../hosts/storage.md#the-default-pool)").
			withDoc("pool for the instance's disks"),
		refField("zone", "zone", func(i *spec.Instance) *spec.Address { return &i.Zone }).
			withDefaultDoc("any").withDoc("the availability zone"),
		refField("host", "host", func(i *spec.Instance) *spec.Address { return &i.Host }).
			withDefaultDoc("the scheduler's choice").withDoc("pins the instance to a host"),
		refField("group", "server_group", func(i *spec.Instance) *spec.Address { return &i.Group }).
			withDoc("the server group"),
		refField("keypair", "keypair", func(i *spec.Instance) *spec.Address { return &i.Keypair }).
			withDoc("public key for logging in"),
		keypairUserField,
		enumField("state",
			[]spec.Power{spec.Running, spec.Stopped, spec.Paused, spec.Suspended, spec.Rescued, spec.Shelved}, nil,
			func(i *spec.Instance) *spec.Power { return &i.State }).
			withDefaultDoc(`"running"`).withDoc("desired state"),
		boolField("autostart", func(i *spec.Instance) *bool { return &i.Autostart }).withDefaultDoc("false").
			withDoc("libvirt starts the guest when its host boots, even if no novaplan runs"),
		refField("rescue_image", "image", func(i *spec.Instance) *spec.Address { return &i.RescueImage }).
			withDefaultDoc("the image that it was built from").withDoc("image to boot while rescued"),
		enumField("display", []spec.Display{spec.DisplayVNC, spec.DisplaySPICE}, nil,
			func(i *spec.Instance) *spec.Display { return &i.Display }).
			withDefaultDoc(`"spice" if the image's hw_video_model is qxl, else "vnc"`).
			withDoc("serves the screen by VNC only, or by SPICE as well; applies from the next start"),
		bootOrderField, propertiesField, smbiosUUIDField,
		newField("security_groups", "list of references to security_groups", setSecurityGroups).
			withDefaultDoc("everything passes").withDoc("groups that filter the instance's traffic"),
		secretField("user_data", func(i *spec.Instance) *spec.Secret { return &i.UserData }).
			withDoc("cloud-init's user data, 64 KiB at most").
			withCheck(checkUserData),
		boolField("user_data_rebuild_on_change", func(i *spec.Instance) *bool { return &i.UserDataRebuildOnChange }).
			withDefaultDoc("false").withDoc("rebuilds the guest, with a new root disk, when `user_data` changes"),
		newField("metadata", "map of strings", setMetadata).
			withDoc("key-value pairs passed to the guest; `admin_pass` is kept secret, and may be sensitive"),
		addressesField("same_host", func(i *spec.Instance) *[]spec.Address { return &i.SameHost }).
			withDoc("must share a host with one of these instances"),
		addressesField("different_host", func(i *spec.Instance) *[]spec.Address { return &i.DifferentHost }).
			withDoc("must not share a host with any of these instances"),
		addressesField("depends_on", func(i *spec.Instance) *[]spec.Address { return &i.DependsOn }).
			withDoc("is created and started after these instances, and stopped before them"),
		newField("locked", "bool, or the reason as a string", setLocked).
			withDefaultDoc("false").withDoc("refuses all changes except recovery"),
		ignoreObstaclesField,
		durationField("shutdown_timeout", func(i *spec.Instance) *time.Duration { return &i.ShutdownTimeout }).
			withCheck(func(_ *arg, i *spec.Instance) {
				i.ShutdownTimeoutWritten = i.ShutdownTimeout == spec.DefaultShutdownTimeout
			}).
			withDefaultDoc("a stop or restart fails after 10 minutes, and the guest keeps running").
			withDoc("cuts the power of a guest that hasn't shut down after this time"),
		durationField("trash_retention", func(i *spec.Instance) *time.Duration { return &i.TrashRetention }).
			withDefaultDoc(`"24h"`).withDoc("how long the disks are kept after termination"),
		enumField("on_poweroff", offPolicies, nil, func(i *spec.Instance) *spec.WhenOff { return &i.OnPoweroff }).
			withDefaultDoc("the cluster's drift settings: restart").
			withDoc("when the guest powers itself off: restart it, leave it off until the next apply, or leave it " +
				"off indefinitely"),
		enumField("on_crash", offPolicies, nil, func(i *spec.Instance) *spec.WhenOff { return &i.OnCrash }).
			withDefaultDoc("the cluster's drift settings: restart").withDoc("the same choices, for a crash"),
		enumField("on_io_error", []spec.WhenStalled{spec.StalledLeave, spec.StalledResume}, nil,
			func(i *spec.Instance) *spec.WhenStalled { return &i.OnIOError }).
			withDefaultDoc("resume it once its pools have room").
			withDoc("when a write error, such as a full pool, pauses the guest: leave it paused, or keep " +
				"trying to resume it"),
		enumField("on_host_loss", []spec.HostLoss{spec.LossWait, spec.LossRebuild, spec.LossRestore}, nil,
			func(i *spec.Instance) *spec.HostLoss { return &i.OnHostLoss }).
			withDefaultDoc(`"wait"`).
			withDoc("when the host with its disks is fenced: wait for the host, rebuild on another host " +
				"without the data, or start there on its replica or its newest backup"),
		intField("priority", -1000, 1000, func(i *spec.Instance) *int { return &i.Priority }).withDefaultDoc("0").
			withDoc("guests with a higher one start first, and get room first in an evacuation; -1000 to 1000"),
	},
	nested: []nestedBlock[spec.Instance]{
		adoptBlock,
		nestBlock(blockInfo{name: "nic", labelled: true,
			doc: "a network interface, named by its label or else nic0, nic1 and so on"},
			nicTable, nil,
			func(i *spec.Instance) { i.NICs = nil }, addNIC),
		nestBlock(blockInfo{name: "attach", doc: "attaches a volume"},
			attachTable, nil,
			func(i *spec.Instance) { i.Attach = nil }, addAttach),
		nestBlock(blockInfo{name: "cdrom", doc: "a CD-ROM drive"},
			cdromTable, nil,
			func(i *spec.Instance) { i.CDROMs = nil }, addCDROM),
		deviceBlock,
		nestBlock(blockInfo{name: "xml_patch", doc: "one edit of the domain's XML; applies from the next start"},
			xmlPatchTable, nil,
			func(i *spec.Instance) { i.XMLPatch = nil }, addXMLEdit),
		nestBlock(blockInfo{name: "config_drive", max: 1,
			doc: "the drive from which the guest reads its name, keys, addresses and user data"},
			configDriveTable, nil,
			func(i *spec.Instance) { i.ConfigDrive = spec.ConfigDrive{} },
			func(_ *arg, i *spec.Instance, _ string, d spec.ConfigDrive) { i.ConfigDrive = d }),
		nestBackup("schedules backups, or snapshots; it overrides [the stack's block](#backup)",
			func(i *spec.Instance) **spec.Backup { return &i.Backup }),
		replicaBlock,
		nestBlock(blockInfo{name: "resize", max: 1, doc: "sets whether a resize needs confirmation"},
			resizeTable, newResize,
			func(i *spec.Instance) { i.Resize = nil },
			func(a *arg, i *spec.Instance, _ string, r spec.Resize) { i.Resize = &r }),
		nestBlock(blockInfo{name: "update", max: 1, doc: "limits rolling updates of this block's instances"},
			updateTable, newUpdate,
			func(i *spec.Instance) { i.Update = nil },
			func(a *arg, i *spec.Instance, _ string, u spec.Update) { i.Update = &u }),
		readyBlock,
		nestBlock(blockInfo{name: "lifecycle", max: 1, doc: "Terraform's meta-arguments"},
			lifecycleTable, nil,
			func(i *spec.Instance) { i.Lifecycle = spec.Lifecycle{} },
			func(a *arg, i *spec.Instance, _ string, l spec.Lifecycle) { i.Lifecycle = l }),
	},
	newValue: func(b *block) spec.Instance {
		return spec.Instance{Source: b.source(), State: spec.Running,
			ShutdownTimeout: spec.DefaultShutdownTimeout, TrashRetention: spec.DefaultTrashRetention}
	},
	copyFor: func(i spec.Instance, b *block) spec.Instance {
		i.Source, i.NICs, i.Metadata = b.source(), slices.Clone(i.NICs), maps.Clone(i.Metadata)
		return i
	},
	setIdentity: func(i *spec.Instance, a spec.Address, name string) {
		i.Address = a
		if i.Name == "" {
			i.Name = spec.GuestName(name)
		}
	},
	check: (*checker).checkInstance,
	typ:   cty.NilType,
}).build("instance")

// addNIC appends a NIC. The append never writes into an array that another element shares, because
// fillNested cleared the slice first.
func addNIC(a *arg, i *spec.Instance, label string, n spec.NIC) {
	n.Name = label
	if label == "" {
		n.Name = "nic" + strconv.Itoa(len(i.NICs))
	} else if !isWord(label) {
		a.invalid("%q can't name a NIC: letters, digits, - and _ can.", label)
	}
	for _, other := range i.NICs {
		if other.Name == n.Name {
			a.ev.errorOnce(a.rng, "Duplicate nic", "There are two nic blocks called \""+n.Name+"\".")
			a.failed = true
		}
	}
	i.NICs = append(i.NICs, n)
}
