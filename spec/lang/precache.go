package lang

import "github.com/novaplan/novaplan/spec"

var precacheTable = newBodyTable("precache block",
	refsField("hosts", "host", func(p *spec.Precache) *[]spec.Address { return &p.Hosts }).
		withDefaultDoc("all").withDoc("which hosts have it"),
	refsField("pools", "pool", func(p *spec.Precache) *[]spec.Address { return &p.Pools }).
		withDefaultDoc("all").withDoc("which of their pools"),
)
