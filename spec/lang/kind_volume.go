package lang

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

var volumeLifecycleTable = newBodyTable("lifecycle block",
	boolField("prevent_destroy", func(l *spec.Lifecycle) *bool { return &l.PreventDestroy }).
		withDefaultDoc("false").withDoc("refuses any plan that would delete the volume"),
)

var ioTuneTable = newBodyTable("iotune block", ioTuneFields()...)

func ioTuneFields() (all []field[spec.IOLimits]) {
	for name := range (spec.IOLimits{}).All {
		what, unit, _ := strings.Cut(strings.TrimSuffix(name, "_sec"), "_")
		all = append(all, newField(name, "number", func(a *arg, l *spec.IOLimits) {
			if n, ok := a.integer(0, spec.MaxIOLimit); ok {
				*l.Field(name) = n
			}
		}).withDefaultDoc("0, no limit").withDoc(map[string]string{"bytes": "bytes", "iops": "requests"}[unit]+
			" a second that the guest may "+strings.Replace(what, "total", "read and write together", 1)))
	}
	return all
}

func addIOTune(a *arg, v *spec.Volume, _ string, l spec.IOLimits) {
	if total, part := l.Conflict(); total != "" {
		a.fail("Conflicting limits", "%s and %s exclude each other: limit either the total, or reads and writes.", total, part)
		return
	}
	v.IOTune = l
}

var volumeTable = (&table[spec.Volume]{
	kindName: "volume",
	doc:      "A disk that outlives the instances that it is attached to.",
	fields: []field[spec.Volume]{
		nameField(func(v *spec.Volume) *string { return &v.Name }).
			withDoc("the serial number that a new volume gets, by which " +
				"[its guest finds it](../guests/volumes.md#find-a-disk-in-the-guest); volumes of different guests may share one"),
		sizeField("size", 1024, 1, func(v *spec.Volume) *spec.MiB { return &v.Size }).
			mandatory().withDoc("its size; it can grow, also in use, and never shrinks"),
		refField("pool", "pool", func(v *spec.Volume) *spec.Address { return &v.Pool }).
			withDefaultDoc("see [Storage](../hosts/storage.md#the-default-pool)").
			withDoc("pool that stores the volume"),
		urlField("source", func(v *spec.Volume) *string { return &v.Location }).withDefaultDoc("none; it is empty").
			withDoc("a file or URL, as for an image, that fills the new volume and isn't needed afterwards").
			withCheck(onVolumeFile((*arg).readImageSource)),
		urlField("checksum", func(v *spec.Volume) *string { return &v.Checksum }).
			withDoc("of `source`, as for an image").withCheck(onVolumeFile((*arg).readChecksum)).
			orFalse(func(v *spec.Volume, isFalse bool) { v.Checksum, v.Unverified = "", isFalse }),
		enumField("format", diskFormats, nil, func(v *spec.Volume) *string { return &v.Format }).
			withDefaultDoc(`by the file's name, else "qcow2"`).withDoc("file format of `source`"),
		enumField("compression", compressions, nil, func(v *spec.Volume) *string { return &v.Compression }).
			withDefaultDoc("by the file's name").withDoc("how `source` is packed"),
		refField("image", "image", func(v *spec.Volume) *spec.Address { return &v.Image }).
			withDoc("fills it from an image instead, when it is created and never again"),
		sourceField("snapshot", "snapshot", func(v *spec.Volume) *spec.Address { return &v.Snapshot }).
			withDoc("fills it from a snapshot instead, which needs no block and may be discarded afterwards"),
		sourceField("source_volume", "volume", func(v *spec.Volume) *spec.Address { return &v.SourceVolume }).
			withDoc("fills it from another volume instead, which may be in use, and removed afterwards"),
		textField("disk", func(v *spec.Volume) *string { return &v.Disk }).
			withDefaultDoc("1, the one that boots").
			withDoc("which disk of an OVA or OVF: its number, or the name of its file; of a snapshot: its name"),
		trueByDefault("in_backups", func(v *spec.Volume) *bool { return &v.NotInBackups }).
			withDoc("with false, the backups of its guest [leave it out](../data/backup-costs.md#leave-a-volume-out)"),
		trueByDefault("in_replicas", func(v *spec.Volume) *bool { return &v.NotInReplicas }).
			withDoc("with false, its guest's replica leaves it out, and it is empty after a failover"),
		durationField("trash_retention", func(v *spec.Volume) *time.Duration { return &v.TrashRetention }).
			withDefaultDoc(`"24h"`).withDoc("how long the data is kept after the block is removed"),
	},
	nested: []nestedBlock[spec.Volume]{
		nestBackup("schedules backups of the volume alone", func(v *spec.Volume) **spec.Backup { return &v.Backup }),
		nestBlock(blockInfo{name: "iotune", max: 1, doc: "limits the I/O of its guest; a change applies at once"},
			ioTuneTable, nil, func(v *spec.Volume) { v.IOTune = spec.IOLimits{} }, addIOTune),
		nestBlock(blockInfo{name: "lifecycle", max: 1, doc: "Terraform's meta-arguments"},
			volumeLifecycleTable, nil,
			func(v *spec.Volume) { v.Lifecycle = spec.Lifecycle{} },
			func(a *arg, v *spec.Volume, _ string, l spec.Lifecycle) { v.Lifecycle = l }),
	},
	newValue: func(b *block) spec.Volume {
		return spec.Volume{Source: b.source(), TrashRetention: spec.DefaultTrashRetention}
	},
	setIdentity: func(v *spec.Volume, a spec.Address, name string) { v.Address, v.Name = a, orDefault(v.Name, name) },
	check:       (*checker).checkVolume,
	typ:         volumeType,
	value: func(_ *evaluator, v *spec.Volume) cty.Value {
		return cty.ObjectVal(map[string]cty.Value{
			"address": str(v.Address), "name": str(v.Name), "size": gib(v.Size), "pool": stringOrNull(v.Pool),
		})
	},
}).build("volume")

var attachTable = newBodyTable("attach block",
	refField("volume", "volume", func(a *spec.Attach) *spec.Address { return &a.Volume }).
		mandatory().withDoc("which one"),
	boolField("boot", func(a *spec.Attach) *bool { return &a.Boot }).
		withDefaultDoc("false").withDoc("the guest boots from it, and has neither `image` nor a root disk"),
	boolField("read_only", func(a *spec.Attach) *bool { return &a.ReadOnly }).
		withDefaultDoc("false").withDoc("the guest can't write to it; only in a shared pool"),
	diskBusField,
)

func addAttach(a *arg, i *spec.Instance, _ string, at spec.Attach) {
	switch {
	case at.Volume == "":
		return // The attribute has reported the error.
	case i.Attaches(at.Volume):
		a.ev.errorOnce(a.rng, "Duplicate attach", fmt.Sprintf("%s is attached twice.", at.Volume))
	case at.Boot && at.ReadOnly:
		a.ev.errorOnce(a.rng, "Read-only boot volume", "A guest writes to its boot volume. Remove boot or read_only.")
	case at.Boot && at.DiskBus != "":
		a.ev.errorOnce(a.rng, "Bus of a boot volume",
			"A boot volume is on the bus that hw_disk_bus names in the instance's properties. Remove disk_bus.")
	case at.ReadOnly && (at.DiskBus == "sata" || at.DiskBus == "ide"):
		a.ev.errorOnce(a.rng, "Read-only volume on "+at.DiskBus,
			`SATA and IDE have no read-only disks. Write disk_bus = "scsi", or remove read_only.`)
	case at.Boot && i.BootVolume() != "":
		a.ev.errorOnce(a.rng, "Two boot volumes", fmt.Sprintf(
			"The instance boots from %s already. Remove boot from one of the blocks.", i.BootVolume().Local()))
	case !at.Boot && i.DataVolumes() == spec.MaxVolumes:
		a.ev.errorOnce(a.rng, "Too many volumes", fmt.Sprintf(
			"An instance can have %d volumes, apart from a boot volume. Attach this one to another.", spec.MaxVolumes))
	default:
		if at.DiskBus == "virtio" {
			at.DiskBus = ""
		}
		i.Attach = append(i.Attach, at)
		return
	}
	a.failed = true
}

// checkVolumes refuses a volume that is attached to two instances, which would corrupt it.
func (ev *evaluator) checkVolumes(s *spec.Spec) {
	ev.checkVolumeImages(s)
	has := map[spec.Address]spec.Address{}
	for i := range s.Instances {
		in := &s.Instances[i]
		for _, at := range in.Attach {
			if first, taken := has[at.Volume]; taken {
				ev.errorOnce(ev.nestedRange(in.Address, "attach"), "Volume attached twice", fmt.Sprintf(
					"%s and %s both have %s. A volume belongs to one instance at a time; for one each, "+
						"repeat the volume too: volume.data[each.key].", first, in.Address, at.Volume))
				continue
			}
			has[at.Volume] = in.Address
		}
	}
	ev.resolveVolumeBackups(s, has)
	ev.checkBootVolumes(s)
}

// checkBootVolumes refuses to leave out a boot volume, without which no guest could be brought back, and limits beside
// those of its guest's flavor.
func (ev *evaluator) checkBootVolumes(s *spec.Spec) {
	special := map[spec.Address]*spec.Volume{}
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.NotInBackups || v.NotInReplicas || !v.IOTune.IsZero() {
			special[v.Address] = v
		}
	}
	for i := 0; i < len(s.Instances) && len(special) > 0; i++ {
		guest, name := s.Instances[i].Address, "in_replicas"
		switch v := special[s.Instances[i].BootVolume()]; {
		case v == nil:
		case !v.IOTune.IsZero():
			ev.errorOnce(ev.nestedRange(v.Address, "iotune"), "Limits of a boot volume", fmt.Sprintf(
				"%s boots from it, so it has the limits of that guest's flavor. Write them into the flavor's extra_specs, "+
					`such as "quota:disk_total_iops_sec".`, guest))
		case v.NotInBackups:
			name = "in_backups"
			fallthrough
		default:
			ev.errorOnce(ev.attrRange(v.Address, name), "Boot volume left out", fmt.Sprintf(
				"%s boots from it, and couldn't come back without it. Remove %s.", guest, name))
		}
	}
}

// resolveVolumeBackups gives the folder's backup block to the volumes that are in no instance's backups. holders has
// the instances of the attached ones.
func (ev *evaluator) resolveVolumeBackups(s *spec.Spec, holders map[spec.Address]spec.Address) {
	for i := range s.Volumes {
		v := &s.Volumes[i]
		own := v.Backup
		if own == nil && (holders[v.Address] != "" || v.NotInBackups) {
			continue
		}
		v.Backup = ev.resolveBackup(own)
		if v.Backup == nil || v.Backup.HasPlace() {
			continue
		}
		v.Backup = nil
		if own != nil {
			ev.errorOnce(ev.nestedRange(v.Address, "backup"), "No place for backups",
				`The backup block of a volume needs a place, such as folder = "backups" or a pool.`)
		}
	}
}

// checkVolumeImages refuses an image or a disk that no volume can be filled from.
func (ev *evaluator) checkVolumeImages(s *spec.Spec) {
	for i := range s.Volumes {
		v := &s.Volumes[i]
		if v.Image == "" || v.CopyOf() != "" {
			continue
		}
		at := slices.IndexFunc(s.Images, func(image spec.Image) bool { return image.Address == v.Image })
		switch {
		case v.Image.Kind() != "image" || at >= 0 && s.Images[at].Format == spec.FormatISO:
			ev.errorOnce(ev.attrRange(v.Address, "image"), "Invalid value for image",
				"A volume is filled from the disk of an image block, not from an ISO. For a snapshot, write "+
					"snapshot = snapshot.NAME.")
		case at >= 0 && !s.Images[at].IsAppliance() && v.Disk != "" && v.Disk != "1":
			ev.errorOnce(ev.attrRange(v.Address, "disk"), "Invalid value for disk",
				fmt.Sprintf("%s is one disk; only an OVA or OVF has several. Leave disk out.", v.Image.Local()))
		}
	}
}

// nestedRange returns where the first nested block with a name is written.
func (ev *evaluator) nestedRange(addr spec.Address, name string) hcl.Range {
	b := ev.blockAt(addr)
	s := b.kind.schema()
	for _, it := range b.content.blocks {
		if s.blocks[it.nested].name == name {
			return it.def
		}
	}
	return b.def
}
