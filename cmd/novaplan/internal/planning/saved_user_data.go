package planning

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/spec"
)

// formerUserData is the sealed user data that some instances have in the applied spec.
type formerUserData struct {
	Secret    spec.Secret    `json:"secret"`
	Instances []spec.Address `json:"instances"`
}

// listFormerUserData returns the user data that the plan replaces, if the record is on this machine.
func (p *Proposal) listFormerUserData() (all []formerUserData) {
	if p.Session.Local == nil || p.Session.Local.Record.State().Desired == nil {
		return nil
	}
	inForce, positions := p.Session.Local.Record.State().Desired.Index, map[[2]string]int{}
	for _, ch := range p.Plan.Changes {
		old := inForce.Instances[spec.Address(ch.Address)]
		for _, a := range ch.Attributes {
			if a.Name == "address" {
				old = inForce.Instances[spec.Address(a.Old)]
			}
			if a.Name != "user_data" || old == nil {
				continue
			}
			key := [2]string{string(old.UserData.HMAC), old.UserData.Public}
			if _, known := positions[key]; !known {
				positions[key] = len(all)
				all = append(all, formerUserData{Secret: old.UserData})
			}
			former := &all[positions[key]]
			former.Instances = append(former.Instances, old.Address)
		}
	}
	return all
}

// shown is Proposal.Shown for a saved plan and its spec.
func (f *planFile) shown(s *spec.Spec) *wire.Plan {
	was := &spec.Index{Instances: map[spec.Address]*spec.Instance{}}
	for _, former := range f.UserData {
		for _, a := range former.Instances {
			was.Instances[a] = &spec.Instance{UserData: former.Secret}
		}
	}
	return secrets.WithUserData(f.Plan, was, s, f.Cluster)
}
