package fenceagent

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// metadata is an agent's description of itself.
type metadata struct {
	Parameters []parameter `xml:"parameters>parameter"`
	Actions    []action    `xml:"actions>action"`

	modified time.Time // of the agent's file
}

type action struct {
	Name string `xml:"name,attr"`
}

type parameter struct {
	Name      string `xml:"name,attr"`
	Required  bool   `xml:"required,attr"`
	Obsoletes string `xml:"obsoletes,attr"` // its older name, which is listed as a parameter too
	Content   struct {
		Type    string `xml:"type,attr"`
		Default string `xml:"default,attr"`
		Choices []struct {
			Value string `xml:"value,attr"`
		} `xml:"option"`
	} `xml:"content"`
}

// describe returns an agent's metadata. It asks again only after the agent was upgraded.
func (a *Agents) describe(ctx context.Context, path string) (*metadata, error) {
	file, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if known, ok := a.described.Load(path); ok && known.(*metadata).modified.Equal(file.ModTime()) {
		return known.(*metadata), nil
	}
	r, err := run(ctx, path, "action=metadata\n")
	if err != nil {
		return nil, err
	}
	m := &metadata{modified: file.ModTime()}
	if r.code != 0 || xml.Unmarshal([]byte(r.stdout), m) != nil {
		return nil, fmt.Errorf("%s -o metadata doesn't work: %s", path, cmp.Or(lastLine(r.stderr), "it prints no XML"))
	}
	a.described.Store(path, m)
	return m, nil
}

// parameter returns the parameter that has or once had a name, or nil.
func (m *metadata) parameter(name string) (found *parameter) {
	key := spec.FenceOptionKey(name)
	for i, p := range m.Parameters {
		switch key {
		case spec.FenceOptionKey(p.Obsoletes):
			return &m.Parameters[i]
		case spec.FenceOptionKey(p.Name):
			found = &m.Parameters[i]
		}
	}
	return found
}

// switchesPower reports whether the agent can switch power and read it back. One for network ports has no reboot.
func (m *metadata) switchesPower() bool {
	lacks := func(name string) bool { return !slices.Contains(m.Actions, action{Name: name}) }
	return !slices.ContainsFunc([]string{"on", "off", "status", "reboot"}, lacks)
}

// encode returns the lines for the options, or all their mistakes. An agent would ignore many of those.
func (m *metadata) encode(options map[string]string) (input string, err error) {
	var problems []error
	if !m.switchesPower() {
		problems = append(problems, errors.New("the agent can't switch power and read it back"))
	}
	given := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		p := m.parameter(name)
		if p == nil {
			problems = append(problems, fmt.Errorf("the agent has no option %s%s", name, m.suggest(name)))
			continue
		}
		line, err := p.encode(options[name])
		if err != nil {
			err = fmt.Errorf("%s %w", name, err)
		} else if given[p.Name] != "" {
			err = fmt.Errorf("%s and %s are the same option", given[p.Name], name)
		}
		problems = append(problems, cmp.Or(err, spec.CheckFenceOption(p.Name, options[name])))
		given[p.Name], input = name, input+line
	}
	for i, p := range m.Parameters {
		// An agent that takes plug in place of ip marks neither as required.
		required := p.Required || p.Name == "ip" && m.parameter("port_as_ip") != nil && given["plug"] == ""
		if required && p.Content.Default == "" && p.Name != "action" && m.parameter(p.Name) == &m.Parameters[i] &&
			options[given[p.Name]] == "" {
			problems = append(problems, fmt.Errorf("the option %s is required", p.Name))
		}
	}
	// fence_apc asks for version 1 of SSH and a cipher that OpenSSH has dropped. A spec can't set this option.
	if p := m.parameter("ssh_options"); p != nil && slices.Contains(strings.Fields(p.Content.Default), "-1") {
		input += "ssh_options=-2\n"
	}
	return input, joinMistakes(problems)
}

func (m *metadata) suggest(name string) (hint string) {
	least := 3
	for _, p := range m.Parameters {
		distance := phrase.Typos(name, p.Name)
		if strings.HasPrefix(p.Name, name) {
			distance = min(distance, 2)
		}
		if distance < least && spec.CheckFenceOption(p.Name, "") == nil {
			least, hint = distance, " (did you mean "+m.parameter(p.Name).Name+"?)"
		}
	}
	return hint
}

var booleans = map[string]string{
	"1": "1", "true": "1", "yes": "1", "on": "1", "0": "0", "false": "0", "no": "0", "off": "0",
}

// encode returns the line that sets the parameter, if it takes one.
func (p *parameter) encode(value string) (string, error) {
	switch p.Content.Type {
	case "boolean":
		if value = booleans[strings.ToLower(value)]; value == "" {
			return "", errors.New("is true or false")
		}
		// Agents mostly ask only whether a flag is there: with ssl_insecure=0 they accept any certificate.
		if value == "0" && booleans[strings.ToLower(p.Content.Default)] != "1" {
			return "", nil
		}
	case "integer", "second":
		if _, err := strconv.ParseUint(value, 10, 31); err != nil {
			return "", errors.New("is a whole number, without a unit")
		}
	case "select":
		var choices []string
		for _, c := range p.Content.Choices {
			choices = append(choices, c.Value)
		}
		if !slices.ContainsFunc(choices, func(c string) bool { return strings.EqualFold(c, value) }) {
			return "", fmt.Errorf("is one of %s", strings.Join(choices, ", "))
		}
	}
	// An agent strips spaces from a line, and then one pair of quotes from the value.
	if value != strings.TrimSpace(value) || strings.HasPrefix(value, `"`) {
		value = `"` + value + `"`
	}
	return p.Name + "=" + value + "\n", nil
}
