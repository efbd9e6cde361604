package login

import (
	"cmp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// Way is how to log in to an instance. The zero value stands for its serial console.
type Way struct {
	SSH     bool   `json:"ssh,omitempty"`
	User    string `json:"user,omitempty"` // "" if it isn't known
	Display bool   `json:"display,omitempty"`
	// Locked is set if no key, password or account of the image is in sight, or only a key and no way to port 22.
	Locked bool `json:"locked,omitempty"`
	// Unseen is set if novaplan won't learn the address, unless the image has a guest agent.
	Unseen bool `json:"unseen,omitempty"`

	// OwnUser is set if the user data makes User, which ssh can't always read.
	OwnUser bool `json:"own_user,omitempty"`

	keyOnly    bool // the console asks for a password, and there is none
	needsNames bool // the user data fetches something by name, and names no name server
	flaw       flaw
}

// Ways holds a way for each instance that a plan creates.
type Ways map[spec.Address]Way

// UserData holds the user data of a spec's instances in plain text, in their order.
type UserData []string

// ReadUserData must be called before the spec is sealed.
func ReadUserData(s *spec.Spec) UserData {
	texts := make(UserData, len(s.Instances))
	for i := range s.Instances {
		texts[i], _ = s.Instances[i].UserData.Plain()
	}
	return texts
}

// Find returns the ways into the instances that a plan creates. It reads each different text of user data once.
func Find(s *spec.Spec, texts UserData, plan *wire.Plan) Ways {
	ways := Ways{}
	for i := range plan.Changes {
		if ch := &plan.Changes[i]; ch.Action == "create" && spec.Address(ch.Address).Kind() == "instance" {
			ways[spec.Address(ch.Address)] = Way{}
		}
	}
	images, network := byAddress(s.Images, func(i *spec.Image) spec.Address { return i.Address }), networkOf(s)
	type key struct {
		text   string
		image  spec.Address
		user   string
		hasKey bool
	}
	known := map[key]Way{}
	for i := range min(len(texts), len(s.Instances)) {
		in := &s.Instances[i]
		if _, created := ways[in.Address]; !created {
			continue
		}
		if in.Adopt != nil { // It is undeleted. Nothing tells whether it has a display, a serial port or SSH.
			delete(ways, in.Address)
			continue
		}
		k := key{texts[i], s.SystemImage(in), in.Properties[adminUser], in.Keypair != ""}
		way, ok := known[k]
		if !ok {
			way = wayOf(k.text, k.image, withUser(images[k.image], k.user), k.hasKey)
			known[k] = way
		}
		if !in.Password().IsZero() { // cloudbase-init reads it.
			way.Locked, way.keyOnly = false, false
		}
		ways[in.Address] = network.check(way, in)
	}
	return ways
}

// adminUser is the property that names an image's default user.
const adminUser = "os_admin_user"

// withUser returns an image, which may be nil, with another default user unless that is "".
func withUser(image *spec.Image, user string) *spec.Image {
	if user == "" {
		return image
	}
	other := *cmp.Or(image, &spec.Image{})
	other.Properties = map[string]string{adminUser: user, "os_type": other.Properties["os_type"]}
	return &other
}

// wayOf returns the way into an instance. image is nil for a snapshot, and for the image of another stack.
func wayOf(userData string, address spec.Address, image *spec.Image, hasKey bool) Way {
	if address == "" {
		return Way{Display: true} // Its system is yet to be installed.
	}
	if image == nil {
		image = &spec.Image{Address: address}
	}
	hasAccounts := wasMachine(address, image)
	lower := strings.ToLower(userData)
	keyInText, passwordInText := keyPattern().MatchString(lower), mentionsPassword(lower)
	config := readCloudConfig(userData)
	way := Way{
		SSH:     hasKey || keyInText || hasAccounts || passwordInText && config.passwordsBySSH(),
		Display: image.Properties["os_type"] == "windows",
		Unseen:  !strings.Contains(lower, "qemu-guest-agent"),

		keyOnly:    !passwordInText && !hasAccounts && !isOpaque(lower),
		needsNames: fetchesByName().MatchString(lower) && !setsNameServers().MatchString(lower),
	}
	way.Locked = way.keyOnly && !way.SSH
	usual := defaultUser(address, image)
	way.User = config.users().pick(usual)
	way.OwnUser = way.User != "" && way.User != usual
	return way
}

var (
	keyPattern = lazy.Regexp(`authorized_?keys|ssh[-_]import[-_]id|trustedusercakeys`)
	// userPattern matches the names that are safe in a command that people paste into a shell.
	userPattern = lazy.Regexp(`^[A-Za-z_][A-Za-z0-9_.-]*$`)
)

func mentionsPassword(lower string) bool {
	return strings.Count(lower, "passw") > strings.Count(lower, "nopassw")+strings.Count(lower, "lock_passw")
}

// isOpaque reports whether user data may hold more than its text shows.
func isOpaque(lower string) bool {
	return strings.HasPrefix(lower, "#include") || strings.HasPrefix(lower, "\x1f") || strings.Contains(lower, "base64")
}

// distributions has the default users of cloud images, by a word of their names.
var distributions = map[string]string{
	"debian": "debian", "ubuntu": "ubuntu", "fedora": "fedora", "almalinux": "almalinux", "alma": "almalinux",
	"rocky": "rocky", "rockylinux": "rocky", "centos": "cloud-user", "rhel": "cloud-user", "alpine": "alpine",
	"arch": "arch", "archlinux": "arch", "opensuse": "opensuse", "sles": "sles", "freebsd": "freebsd",
	"cirros": "cirros", "flatcar": "core", "coreos": "core", "amzn": "ec2-user",
	"focal": "ubuntu", "jammy": "ubuntu", "noble": "ubuntu", "bookworm": "debian", "trixie": "debian",
}

// usualUser returns the default user of the distribution that the first such name speaks of, or "".
func usualUser(names ...string) string {
	for _, name := range names {
		words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return r < 'a' || r > 'z' })
		if slices.Contains(words, "coreos") { // not Fedora's user
			return distributions["coreos"]
		}
		for _, word := range words {
			if user := distributions[word]; user != "" {
				return user
			}
		}
	}
	return ""
}

// cloudConfig is the part of cloud-init's configuration that is about users. Its lists mix names and mappings.
type cloudConfig struct {
	User       any   `yaml:"user"`
	Users      []any `yaml:"users"`
	Pwauth     any   `yaml:"ssh_pwauth"`
	SystemInfo struct {
		DefaultUser any `yaml:"default_user"`
	} `yaml:"system_info"`
}

// readCloudConfig returns the zero value for user data of another kind.
func readCloudConfig(userData string) (c cloudConfig) {
	if strings.Contains(userData[:min(len(userData), 64)], "#cloud-config") &&
		(strings.Contains(userData, "user") || strings.Contains(userData, "ssh_pwauth")) {
		_ = yaml.Unmarshal([]byte(userData), &c) // A partial result is still good for a hint.
	}
	return c
}

func (c cloudConfig) passwordsBySSH() bool {
	return c.Pwauth == true || c.Pwauth == "yes" || c.Pwauth == "true" || c.Pwauth == "on"
}

// users chooses the first user with a key, else the image's if that is kept, else the first with a password.
func (c cloudConfig) users() userChoice {
	keepsUsual, withPassword := c.Users == nil || c.User != nil, ""
	for _, entry := range c.Users {
		keepsUsual = keepsUsual || entry == "default"
		fields, _ := entry.(map[string]any)
		for field := range fields {
			switch {
			case keyPattern().MatchString(strings.ReplaceAll(field, "-", "_")):
				return userChoice{First: nameOf(entry), DropsUsual: true}
			case mentionsPassword(field):
				withPassword = cmp.Or(withPassword, nameOf(entry))
			}
		}
	}
	if !keepsUsual {
		return userChoice{DropsUsual: true, Last: withPassword}
	}
	return userChoice{First: cmp.Or(nameOf(c.User), nameOf(c.SystemInfo.DefaultUser)), Last: withPassword}
}

// nameOf returns the name of a user who is given by name or by a mapping.
func nameOf(user any) string {
	if fields, ok := user.(map[string]any); ok {
		user = fields["name"]
	}
	name, _ := user.(string)
	return name
}
