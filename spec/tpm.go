package spec

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The image properties of a TPM and of Secure Boot.
const (
	PropertyTPMVersion = "hw_tpm_version"
	PropertyTPMModel   = "hw_tpm_model"
	PropertySecureBoot = "os_secure_boot"
)

// NoTPM, as the PropertyTPMVersion of an instance's own block, gives up its TPM whatever its flavor and image ask.
const NoTPM = "none"

// TPM is an emulated Trusted Platform Module. The zero value stands for none.
type TPM struct {
	Version string `json:"version"` // 1.2 or 2.0
	Model   string `json:"model"`   // tpm-tis or tpm-crb
}

// IsZero reports whether there is no TPM.
func (t TPM) IsZero() bool { return t.Version == "" }

func (t TPM) String() string {
	if t.IsZero() {
		return NoTPM
	}
	return t.Version + " (" + t.Model + ")"
}

// BootSecurity is the hardware with which a guest verifies its boot.
type BootSecurity struct {
	TPM TPM `json:"tpm,omitzero"`
	// SecureBoot is set if the flavor requires it. An image's request stays among its properties.
	SecureBoot bool `json:"secure_boot,omitempty"`
}

// Over returns image properties that ask for this TPM and no other, and for Secure Boot if that is set.
func (b BootSecurity) Over(properties map[string]string) map[string]string {
	if b == (BootSecurity{}) && properties[PropertyTPMVersion] == "" {
		return properties
	}
	all := MergeProperties(properties,
		map[string]string{PropertyTPMVersion: b.TPM.Version, PropertyTPMModel: b.TPM.Model})
	if b.TPM.IsZero() {
		delete(all, PropertyTPMVersion)
		delete(all, PropertyTPMModel)
	}
	if b.SecureBoot {
		all[PropertySecureBoot] = "required"
	}
	return all
}

// ParseTPM returns the TPM that extra specs and image properties ask for. As in Nova, they must not differ, and a
// model without a version asks for nothing.
func ParseTPM(extraSpecs, properties map[string]string) (TPM, error) {
	version, err := agreedValue("hw:tpm_version", extraSpecs, properties[PropertyTPMVersion], "1.2", "2.0")
	model, modelErr := agreedValue("hw:tpm_model", extraSpecs, properties[PropertyTPMModel], "tpm-tis", "tpm-crb")
	switch {
	case err != nil, modelErr != nil, version == "":
		return TPM{}, cmp.Or(err, modelErr)
	case model == "tpm-crb" && version != "2.0":
		return TPM{}, errors.New("the TPM model tpm-crb exists only in version 2.0")
	}
	return TPM{version, cmp.Or(model, "tpm-tis")}, nil
}

// agreedValue returns the value of an extra spec, or else of its image property.
func agreedValue(key string, extraSpecs map[string]string, property string, valid ...string) (string, error) {
	if property = strings.ToLower(property); property == NoTPM {
		property = ""
	}
	value, isSet := extraSpecs[key]
	switch {
	case !isSet:
		return property, nil
	case !slices.Contains(valid, value):
		return "", fmt.Errorf("%q = %q: want \"%s\"", key, value, strings.Join(valid, `" or "`))
	case property != "" && property != value:
		return "", fmt.Errorf("the flavor's %q = %q contradicts the property %s = %q",
			key, value, strings.Replace(key, ":", "_", 1), property)
	}
	return value, nil
}

// GivesUpTPM reports whether the instance's block says NoTPM.
func (in *Instance) GivesUpTPM() bool {
	return strings.EqualFold(in.Properties[PropertyTPMVersion], NoTPM)
}

// PatchesTPM reports whether an xml_patch adds a TPM, which then stands in for that of the flavor or image.
func (in *Instance) PatchesTPM() bool {
	return slices.ContainsFunc(in.XMLPatch, func(e XMLEdit) bool { return strings.Contains(e.XML, "<tpm") })
}

// BootSecurity returns what the instance asks for with a flavor, which may be nil, and the properties of its image.
func (in *Instance) BootSecurity(f *Flavor, inherited map[string]string) (b BootSecurity, err error) {
	if len(f.Extras())+len(inherited)+len(in.Properties) == 0 {
		return b, nil
	}
	image := Image{Properties: inherited}
	property := func(name string) string { return strings.ToLower(in.Property(&image, name)) }
	b.SecureBoot = f.RequiresSecureBoot()
	if b.SecureBoot {
		if _, err := agreedValue("os:secure_boot", f.ExtraSpecs, property(PropertySecureBoot), "required"); err != nil {
			return b, err
		}
		if property("hw_firmware_type") != "uefi" {
			return b, errors.New(`the flavor's "os:secure_boot" needs the property hw_firmware_type = "uefi"`)
		}
	}
	if !in.GivesUpTPM() && !in.PatchesTPM() {
		b.TPM, err = ParseTPM(f.Extras(), map[string]string{
			PropertyTPMVersion: property(PropertyTPMVersion), PropertyTPMModel: property(PropertyTPMModel),
		})
	}
	return b, err
}

// RequiresSecureBoot reports whether a flavor, which may be nil, has os:secure_boot = "required".
func (f *Flavor) RequiresSecureBoot() bool { return f.Extras()["os:secure_boot"] == "required" }

// Extras returns the extra specs of a flavor, which may be nil.
func (f *Flavor) Extras() map[string]string {
	if f == nil {
		return nil
	}
	return f.ExtraSpecs
}

// HasSameSetup reports whether two flavors give their guests the same limits, TPM and Secure Boot.
func (f *Flavor) HasSameSetup(o *Flavor) bool {
	same := func(key string) bool { return f.ExtraSpecs[key] == o.ExtraSpecs[key] }
	return f.IOLimits() == o.IOLimits() && f.Tuning() == o.Tuning() && same("hw:tpm_version") &&
		same("hw:tpm_model") && f.RequiresSecureBoot() == o.RequiresSecureBoot()
}
