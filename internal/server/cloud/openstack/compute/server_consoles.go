package compute

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

// consoleTypes are the types of console that the web page has, by protocol.
var consoleTypes = map[string]string{"vnc": "novnc", "spice": "spice-html5", "serial": "serial"}

// consoleLink returns a one-time link to a console on the web page.
func consoleLink(r *rest.Request, s *cloud.Server, protocol, kind string) (string, error) {
	if err := r.View.RequireOperator(); err != nil {
		return "", err
	}
	if kind == "" || consoleTypes[protocol] != kind {
		return "", cloud.Errorf(cloud.Invalid, "Unavailable console type %.40s.", kind)
	}
	if s.Power != spec.Running && s.Power != spec.Paused && s.Power != spec.Rescued {
		return "", cloud.Errorf(cloud.Conflict, "Instance %s is not ready", s.ID)
	}
	return r.Exchange.ConsoleLink(r.Context(), s.Have, protocol)
}

func createRemoteConsole(r *rest.Request, s *cloud.Server) error {
	var body struct {
		Console *struct {
			Protocol string `json:"protocol"`
			Type     string `json:"type"`
		} `json:"remote_console"`
	}
	if err := r.Decode(&body); err != nil || body.Console == nil {
		return cmp.Or(err, rest.Required("remote_console"))
	}
	url, err := consoleLink(r, s, body.Console.Protocol, body.Console.Type)
	if err != nil {
		return err
	}
	return r.OK(rest.Object{
		"remote_console": rest.Object{"protocol": body.Console.Protocol, "type": body.Console.Type, "url": url},
	})
}

// legacyConsole is the action that asked for a console before microversion 2.6.
func legacyConsole(protocol string) serverAction {
	return func(r *rest.Request, s *cloud.Server, argument json.RawMessage) error {
		return between(minVersion, 5, func(r *rest.Request) error {
			var body struct {
				Type string `json:"type"`
			}
			if err := rest.Unmarshal(argument, &body); err != nil {
				return err
			}
			url, err := consoleLink(r, s, protocol, body.Type)
			if err != nil {
				return err
			}
			return r.OK(rest.Object{"console": rest.Object{"type": body.Type, "url": url}})
		})(r)
	}
}

func consoleOutput(r *rest.Request, s *cloud.Server, argument json.RawMessage) error {
	body := struct {
		Length rest.Int `json:"length"`
	}{Length: -1}
	if err := rest.Unmarshal(argument, &body); err != nil {
		return err
	}
	if body.Length < -1 {
		return invalidField("length", "it is -1 or more")
	}
	log, err := r.View.ConsoleOutput(r.Context(), s, int(body.Length))
	if err != nil {
		return err
	}
	// Clients print this as it comes, so a guest must not be able to send escapes to their terminals.
	return r.OK(rest.Object{"output": strings.Map(func(c rune) rune {
		if c < ' ' && c != '\n' && c != '\t' || c >= 0x7f && c < 0xa0 {
			return -1
		}
		return c
	}, string(log))})
}
