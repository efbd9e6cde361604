package ec2

import (
	"cmp"
	"context"
	"encoding/base64"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/server/cloud"
)

// fixedAttributes are the attributes of instances that have the same value for all.
var fixedAttributes = map[string]string{
	"instanceInitiatedShutdownBehavior": "stop", "rootDeviceName": rootDevice, "disableApiStop": "false",
	"ebsOptimized": "false", "enaSupport": "false", "kernel": "", "ramdisk": "", "sriovNetSupport": "",
}

func (r *request) describeInstanceAttribute(context.Context) (fields, error) {
	if err := r.need("InstanceId", "Attribute"); err != nil {
		return nil, err
	}
	in, err := r.instance(r.get("InstanceId"))
	if err != nil {
		return nil, err
	}
	s, name := cmp.Or(in.server, &cloud.Server{}), r.get("Attribute")
	fixed, isFixed := fixedAttributes[name]
	var value any = fields{"value", fixed}
	switch name {
	case "instanceType":
		value = fields{"value", r.factsOf(in).Type}
	case "disableApiTermination":
		value = fields{"value", s.Block().Locked != ""}
	case "sourceDestCheck":
		value = fields{"value", len(s.Block().NICs) == 0 || r.checksSource(s, 0)}
	case "groupSet":
		value = r.groupsOf(s)
	case "blockDeviceMapping":
		value = r.devicesOf(s)
	case "productCodes":
		value = []fields{}
	case "userData":
		value, err = r.userDataOf(s)
	default:
		if !isFixed {
			err = invalidValue("Attribute", name, "Unknown attribute.")
		}
	}
	return fields{"instanceId", in.id, name, value}, err
}

// userDataOf shows operators the user data that a client has sent. No route shows a folder's secrets.
func (r *request) userDataOf(s *cloud.Server) (fields, error) {
	sealed := s.Block().UserData
	if sealed.IsZero() {
		return fields{}, nil
	}
	if err := r.RequireOperator(); err != nil {
		return nil, err
	}
	if !r.State.OwnedByAPI(r.Tenant) {
		return nil, cloud.Errorf(cloud.Forbidden,
			"The user data of a folder's instance can only be read in the folder.")
	}
	plain, err := r.Opener.Open(sealed)
	return fields{"value", base64.StdEncoding.EncodeToString([]byte(plain))}, err
}

// attributeToModify returns the one attribute that the request sets, in either of EC2's spellings.
func (r *request) attributeToModify() (name, value string, err error) {
	given := map[string]string{}
	for param, value := range r.params {
		if name, ok := strings.CutSuffix(param, ".Value"); ok && name != "" {
			given[strings.ToLower(name[:1])+name[1:]] = value
		}
	}
	if r.has("Attribute") {
		given[r.get("Attribute")] = r.get("Value")
	}
	if len(r.list("GroupId")) > 0 {
		given["groupSet"] = ""
	}
	if len(given) != 1 {
		return "", "", fail("InvalidParameterCombination", "Expected one attribute to modify, and there are %d.",
			len(given))
	}
	name = slices.Collect(maps.Keys(given))[0]
	return name, given[name], nil
}

func (r *request) modifyInstanceAttribute(ctx context.Context) (fields, error) {
	s, err := r.server("InstanceId")
	name, value, wrong := r.attributeToModify()
	if err = cmp.Or(err, wrong); err != nil {
		return nil, err
	}
	fixed, isFixed := fixedAttributes[name]
	switch isOn, isOff := strings.EqualFold(value, "true"), strings.EqualFold(value, "false"); {
	case name == "instanceType":
		return succeeded(r.setInstanceType(ctx, s, value))
	case name == "groupSet":
		return succeeded(r.setInstanceGroups(ctx, s))
	case name == "disableApiTermination" && (isOn || isOff):
		return succeeded(r.protect(ctx, s, isOn))
	case name == "disableApiTermination":
		return nil, invalidValue(name, value, "Expected true or false.")
	case isFixed && strings.EqualFold(value, fixed),
		name == "sourceDestCheck" && len(s.Block().NICs) > 0 && (isOn || isOff) && isOn == r.checksSource(s, 0):
		return succeeded(nil)
	}
	return nil, fail("UnsupportedOperation", "The attribute %.80s can't be changed here: only instanceType, groupSet "+
		"and disableApiTermination can.", name)
}

// awaitIdle returns the server once no change of it is outstanding, or after waiting too long.
func (r *request) awaitIdle(ctx context.Context, s *cloud.Server) (*cloud.Server, error) {
	if err := r.await(ctx, func() bool {
		now := r.ServerAt(s.Address)
		return now == nil || now.Task == "" && (now.Object == nil || now.Object.Change == nil)
	}); err != nil {
		return nil, err
	}
	return r.server("InstanceId")
}

// protect locks or unlocks a server.
func (r *request) protect(ctx context.Context, s *cloud.Server, on bool) error {
	if on == (s.Block().Locked != "") {
		return nil
	} else if !on {
		return r.Lock(ctx, s.ID, "")
	}
	if _, err := r.awaitIdle(ctx, s); err != nil {
		return err
	}
	return r.Lock(ctx, s.ID, lockReason)
}

// setInstanceType resizes a stopped server. EC2 does that at once, so the answer waits for the outcome.
func (r *request) setInstanceType(ctx context.Context, s *cloud.Server, name string) error {
	flavor, err := r.instanceType("InstanceType", name)
	switch {
	case err != nil:
		return err
	case stateOf(s) != stopped:
		return fail("IncorrectInstanceState", "The instance '%s' is not in the 'stopped' state.", instances.id(s.ID))
	case flavor.Address == s.Flavor():
		return nil
	}
	if err := r.ResizeForGood(ctx, s.ID, flavor.ID); err != nil {
		return err
	}
	if s, err = r.awaitIdle(ctx, s); err != nil {
		return err
	}
	return r.faultOf(s)
}

// faultOf returns why the change that this request has asked of a server failed, or nil.
func (r *request) faultOf(s *cloud.Server) error {
	if s.Object == nil || s.Object.Fault == nil || s.Object.Fault.Request != r.Request {
		return nil
	}
	return fail("Unsupported", "%s", cloud.Sentences(s.Object.Fault.Message))
}

// setInstanceGroups replaces the security groups of a server.
func (r *request) setInstanceGroups(ctx context.Context, s *cloud.Server) error {
	if err := r.need("GroupId"); err != nil {
		return err
	}
	var uuids []string
	all := r.SecurityGroups()
	for _, id := range r.list("GroupId") {
		group, err := find(groups, all, id)
		if err != nil {
			return err
		}
		uuids = append(uuids, group.ID)
	}
	if _, err := r.awaitIdle(ctx, s); err != nil {
		return err
	}
	return r.SetSecurityGroups(ctx, s.ID, uuids)
}

func (r *request) getConsoleOutput(ctx context.Context) (fields, error) {
	if err := r.need("InstanceId"); err != nil {
		return nil, err
	}
	in, err := r.instance(r.get("InstanceId"))
	if err != nil {
		return nil, err
	}
	var output []byte
	if s := in.server; s != nil && s.Host != nil && s.Power != "" { // Otherwise EC2 answers without output.
		output, err = r.ConsoleOutput(ctx, s, -1)
	}
	return fields{
		"instanceId", in.id, "timestamp", time.Now(), "output", base64.StdEncoding.EncodeToString(output),
	}, err
}

func (r *request) getPasswordData(context.Context) (fields, error) {
	if err := r.need("InstanceId"); err != nil {
		return nil, err
	}
	in, err := r.instance(r.get("InstanceId"))
	if err != nil {
		return nil, err
	}
	var encrypted string
	if in.server != nil {
		encrypted, err = r.EncryptedPassword(in.server)
	}
	return fields{"instanceId", in.id, "timestamp", time.Now(), "passwordData", encrypted}, err
}
