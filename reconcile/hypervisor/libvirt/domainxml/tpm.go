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
