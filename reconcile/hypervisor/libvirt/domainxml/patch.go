package domainxml

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// patchAlias begins the alias of a disk or interface that an edit has added. Decode keeps these apart from the
// definition's own, so that they don't count as drift.
const patchAlias = "ua-np-patch-"

// IsPatched reports whether a device with this alias was added by Patch.
func IsPatched(alias string) bool { return strings.HasPrefix(alias, patchAlias) }

// Patch returns a domain's XML with def.Devices, and then the edits of def.Patch.
//
// The XML of an adopted guest retains earlier patches. There, an element that is present isn't added again, and the
// edits of def.Patched aren't repeated. Disks and interfaces are known by their alias, and come and go with their
// edits.
func Patch(text string, def hypervisor.Definition) (string, error) {
	text, err := withoutDevices(text)
	if err != nil {
		return "", err
	}
	p := patcher{text: text, found: def.Stamp.Adopted}
	if p.found {
		if err := p.removeUnwanted(def.Patch); err != nil {
			return "", fmt.Errorf("xml_patch: %w", err)
		}
	}
	p.text, err = withDevices(p.text, def.Devices, def.Fit)
	if err != nil {
		return "", err
	}
	var withCPU string // the XML before an edit dropped its <cpu>
	for i, e := range def.Patch {
		if withCPU == "" && xmlpatch.Edit(e).DropsCPU() {
			withCPU = p.text
		}
		if err := p.apply(xmlpatch.Edit(e), p.found && slices.Contains(def.Patched, e)); err != nil {
			return "", fmt.Errorf("xml_patch %d: %w", i+1, err)
		}
	}
	if def.NewHardware && len(def.Patch) > 0 {
		return keepCPUShape(cmp.Or(withCPU, p.text), p.text)
	}
	return p.text, nil
}

// PatchedIn returns the edits of def that an adopted guest's stored XML has had. If it has def's generation already,
// an earlier call has defined it, and made them all.
func PatchedIn(text string, def hypervisor.Definition) []hypervisor.XMLEdit {
	if was, err := Decode(text); err == nil && was.Stamp != nil && was.Stamp.Generation == def.Stamp.Generation {
		return def.Patch
	}
	return def.Patched
}

type patcher struct {
	text  string
	found bool // the text is an adopted guest's
}

// apply makes one edit. done says that it was made on this text before.
func (p *patcher) apply(e xmlpatch.Edit, done bool) error {
	if err := xmlpatch.CheckForDomain(e); err != nil {
		return err
	}
	additions, err := e.Additions()
	if err == nil && e.Add == "" && !done {
		p.text, err = xmlpatch.Apply(p.text, e)
	}
	for _, a := range additions {
		switch {
		case err != nil:
		case aliasOf(a) != "":
			err = p.addDevice(a)
		case !done && !(p.found && a.IsIn(p.text)):
			p.text, err = xmlpatch.Apply(p.text, a.Edit)
		}
	}
	return err
}

// aliasOf returns the alias for an added disk or interface, and "" for other elements.
func aliasOf(a xmlpatch.Addition) string {
	if a.Path != xmlpatch.DiskPath && a.Path != xmlpatch.InterfacePath {
		return ""
	}
	sum := sha256.Sum256([]byte(a.XML))
	return fmt.Sprintf("%s%s-%x", patchAlias, path.Base(a.Path), sum[:6])
}

// devicePath returns the path of the device with an alias from aliasOf.
func devicePath(alias string) string {
	kind, _, _ := strings.Cut(strings.TrimPrefix(alias, patchAlias), "-")
	return "/domain/devices/" + kind + "[alias/@name='" + alias + "']"
}

func (p *patcher) addDevice(a xmlpatch.Addition) (err error) {
	alias := aliasOf(a)
	if _, err := xmlpatch.Select(p.text, devicePath(alias)); err == nil {
		return nil
	}
	a.XML, err = xmlpatch.Apply(a.XML,
		xmlpatch.Edit{Add: "/" + path.Base(a.Path), XML: `<alias name="` + alias + `"/>`})
	if err == nil {
		p.text, err = xmlpatch.Apply(p.text, a.Edit)
	}
	return err
}

// removeUnwanted removes the disks and interfaces that were added by edits other than these.
func (p *patcher) removeUnwanted(edits []hypervisor.XMLEdit) error {
	wanted := map[string]bool{}
	for _, e := range edits {
		additions, _ := xmlpatch.Edit(e).Additions() // apply reports an invalid edit.
		for _, a := range additions {
			wanted[aliasOf(a)] = true
		}
	}
	decoded, err := Decode(p.text)
	for _, alias := range decoded.PatchAliases {
		if !wanted[alias] && err == nil {
			p.text, err = xmlpatch.Apply(p.text, xmlpatch.Edit{Remove: devicePath(alias)})
		}
	}
	return err
}
