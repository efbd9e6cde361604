package lang

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

var adoptTable = newBodyTable("adopt block",
	textField("uuid", func(a *spec.Adopt) *string { return &a.UUID }).
		mandatory().withDoc("the UUID of the domain, on whichever host it is").withCheck(checkUUID),
)

var adoptBlock = nestBlock(
	blockInfo{name: "adopt", max: 1, doc: "takes over a guest that exists, in place of an image"},
	adoptTable, nil,
	func(i *spec.Instance) { i.Adopt = nil },
	func(_ *arg, i *spec.Instance, _ string, a spec.Adopt) { i.Adopt = &a })

var ignoreObstaclesField = newField("ignore_obstacles", "list of strings", func(a *arg, i *spec.Instance) {
	if list, ok := a.textList(); ok && len(list) > 0 {
		i.IgnoreObstacles = list
	}
}).withDoc("lets an adopted guest be shut down despite these " +
	"[obstacles to its next start](../moving-in/adoption.md#will-it-start-again), and another move despite " +
	"these devices of its `xml_patch`")

var uuidParts = lazy.Regexp(`^\{?([0-9a-f]{8})-?([0-9a-f]{4})-?([0-9a-f]{4})-?([0-9a-f]{4})-?([0-9a-f]{12})\}?$`)

// parseUUID accepts the spellings that libvirt and Windows use, and returns the one that libvirt prints.
func parseUUID(text string) (string, bool) {
	parts := uuidParts().FindStringSubmatch(strings.ToLower(strings.TrimSpace(text)))
	if parts == nil {
		return "", false
	}
	return strings.Join(parts[1:], "-"), true
}

func checkUUID(a *arg, adopt *spec.Adopt) {
	id, ok := parseUUID(adopt.UUID)
	if !ok {
		a.invalid("%q isn't a UUID. Without this block, `novaplan adopt -all -dry-run` prints each guest's block "+
			"with its UUID.",
			adopt.UUID)
		return
	}
	adopt.UUID = id
}

// checkAdopted refuses attributes that can't apply to an adopted guest, and sets defaults that leave it unchanged.
func (c *checker) checkAdopted(i *spec.Instance) {
	if i.Adopt == nil {
		if len(i.IgnoreObstacles) > 0 && len(i.XMLPatch) == 0 {
			c.fail("ignore_obstacles", "Only for an adopted or patched guest",
				"A guest that novaplan has made has no obstacles without an xml_patch. Remove ignore_obstacles.")
		}
		return
	}
	const noDrive = "it has no config drive"
	for _, rule := range []struct {
		broken      bool
		field, what string
		why         string
	}{
		{i.Image != "", "image", "an image", "it has its disks already"},
		{i.Keypair != "" && i.KeypairUser == "", "keypair", "a keypair",
			noDrive + ". With keypair_user, its guest agent delivers the key"},
		{c.block.content.attr(c.block.kind.schema(), "user_data") != nil, "user_data", "user_data", noDrive},
		{i.ConfigDrive != spec.ConfigDrive{}, "", "a config_drive block", noDrive},
		{i.SMBIOSUUID != "", "smbios_uuid", "an smbios_uuid", "it keeps the one that its domain has"},
		{slices.ContainsFunc(i.NICs, func(n spec.NIC) bool { return n.Slot != 0 }), "", "a slot in a nic block",
			"its cards stay where its domain has them"},
		{slices.ContainsFunc(i.Attach, func(a spec.Attach) bool { return a.DiskBus != "" }), "", "a disk_bus",
			"its volumes are on virtio"},
		{i.Display != "", "display", "a display", "it keeps those that its domain has"},
		{i.RescueImage != "", "rescue_image", "a rescue_image", "boot it from a CD-ROM with virsh instead"},
		{i.State == spec.Rescued, "state", `state = "rescued"`, "boot it from a CD-ROM with virsh instead"},
		{i.State == spec.Shelved, "state", `state = "shelved"`, "its domain would be lost; stop it instead"},
		{i.OnHostLoss == spec.LossRebuild, "on_host_loss", `on_host_loss = "rebuild"`, "it has no image"},
		{i.KeepsOld(), "", `confirm = "manual"`, "take a snapshot before a resize instead"},
	} {
		if rule.broken {
			c.fail(rule.field, "Not for an adopted guest: "+rule.what, "An instance with an adopt block can't have %s: %s.",
				rule.what, rule.why)
		}
	}
	i.OnPoweroff, i.OnCrash = cmp.Or(i.OnPoweroff, spec.OffLeave), cmp.Or(i.OnCrash, spec.OffLeave)
}

// checkAdoptions refuses one guest in two instances.
func (ev *evaluator) checkAdoptions(s *spec.Spec) {
	seen := map[string]spec.Address{}
	for n := range s.Instances {
		i := &s.Instances[n]
		if i.Adopt == nil || i.Adopt.UUID == "" {
			continue
		}
		if first, twice := seen[i.Adopt.UUID]; twice {
			ev.errorOnce(ev.attrRange(i.Address, ""), "Guest adopted twice",
				fmt.Sprintf("%s and %s (%s) both adopt %s. Remove one of them.",
					i.Address, first, fileLine(ev.attrRange(first, "")), i.Adopt.UUID))
		} else {
			seen[i.Adopt.UUID] = i.Address
		}
	}
}
