package login

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// Account is what an instance's block says about its user. It holds no secret.
type Account struct {
	Choice  userChoice
	Admin   string       // the property that overrides the image's default user
	System  spec.Address // the image of its root disk or boot volume
	Rescue  spec.Address // the image that it boots instead, if any
	Members string       // the addresses of all instances with this account, one in a line
}

// Accounts are those of a whole spec. A large fleet has few different ones.
type Accounts []Account

// ReadAccounts must be called before the spec is sealed. s may be nil.
func ReadAccounts(s *spec.Spec) (all Accounts) {
	members := map[Account][]string{}
	for i := 0; s != nil && i < len(s.Instances); i++ {
		in := &s.Instances[i]
		userData, _ := in.UserData.Plain()
		a := Account{
			Choice: readCloudConfig(userData).users(), Admin: in.Properties[adminUser], System: s.SystemImage(in),
		}
		if in.State == spec.Rescued {
			a.Rescue = in.RescueImage
		}
		members[a] = append(members[a], string(in.Address.In(s.TenantName())))
	}
	for a, addresses := range members {
		a.Members = strings.Join(addresses, "\n")
		all = append(all, a)
	}
	return all
}

// Of returns the account of an instance, or the zero value.
func (all Accounts) Of(address string) Account {
	for _, a := range all {
		if slices.Contains(strings.Split(a.Members, "\n"), address) {
			return a
		}
	}
	return Account{}
}

// Image returns the image that the guest boots, given the one that it was built from, which may be "".
func (a Account) Image(built spec.Address) spec.Address { return cmp.Or(a.Rescue, built, a.System) }

// User returns the user that the image or the user data makes, or "". image is as for wayOf.
func (a Account) User(address spec.Address, image *spec.Image) string {
	if address == "" {
		return ""
	}
	return a.Choice.pick(defaultUser(address, cmp.Or(withUser(image, a.Admin), &spec.Image{})))
}

// userChoice is the user that user data makes: First, or else the image's if that is kept, or else Last.
type userChoice struct {
	First      string
	DropsUsual bool
	Last       string
}

// pick returns the user, or "" if there is none whose name is safe.
func (c userChoice) pick(usual string) string {
	if c.DropsUsual {
		usual = ""
	}
	if user := cmp.Or(c.First, usual, c.Last); len(user) <= 64 && userPattern().MatchString(user) {
		return user
	}
	return ""
}

// defaultUser returns the user that an image has by itself, or "".
func defaultUser(address spec.Address, image *spec.Image) string {
	if user := image.Properties[adminUser]; user != "" || wasMachine(address, image) {
		return user
	}
	return usualUser(image.Properties["os_distro"], image.FileName(), image.Name, address.Label())
}

// wasMachine reports whether a disk has the accounts of a former machine, and not those of a cloud image.
func wasMachine(address spec.Address, image *spec.Image) bool {
	return address.Kind() != "image" || image.IsConverted() && image.Format != "raw"
}
