package domainxml

import "github.com/novaplan/novaplan/spec"

type tpm struct {
	Model   string     `xml:"model,attr"`
	Backend tpmBackend `xml:"backend"`
}

type tpmBackend struct {
	Type       string `xml:"type,attr"`
	Version    string `xml:"version,attr"`
	Persistent string `xml:"persistent_state,attr"`
}

// tpm returns a TPM whose state libvirt keeps when anybody undefines the domain, or nil.
func (p imageProperties) tpm() *tpm {
	if p[spec.PropertyTPMVersion] == "" {
		return nil
	}
	return &tpm{p.getOr(spec.PropertyTPMModel, "tpm-tis"), tpmBackend{"emulator", p[spec.PropertyTPMVersion], "yes"}}
}

type decodedTPM struct {
	Model   string `xml:"model,attr"`
	Backend struct {
		tpmBackend
		Encryption *empty `xml:"encryption"`
		Source     *empty `xml:"source"`
	} `xml:"backend"`
}

// decodeTPMs returns the emulated TPM whose state is a plain file in libvirt's folder, and whether there is any other.
func decodeTPMs(all []decodedTPM) (plain spec.TPM, foreign bool) {
	for _, t := range all {
		if b := t.Backend; b.Type == "emulator" && b.Version != "" && b.Encryption == nil && b.Source == nil {
			plain = spec.TPM{Version: b.Version, Model: t.Model}
		} else {
			foreign = true
		}
	}
	return plain, foreign
}
