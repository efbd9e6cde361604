package wire

// Destinations returns the host to which the plan brings each instance, for [ApplyRequest.Destinations].
func (p *Plan) Destinations() map[string]string {
	hosts := map[string]string{}
	for i := range p.Operations {
		if op := &p.Operations[i]; op.Action == "create" || op.Action == "migrate" {
			hosts[op.Instance] = op.To
		}
	}
	return hosts
}
