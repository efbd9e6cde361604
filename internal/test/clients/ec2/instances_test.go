package ec2

import (
	"crypto/rsa"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"

	sdk "github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"golang.org/x/crypto/ssh"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

func TestLifeOfAnInstance(t *testing.T) {
	a := newAccount(t, "life")
	must(t, a.CreateKeyPair, &sdk.CreateKeyPairInput{KeyName: new("mine"), KeyType: "ed25519"})
	subnet := must(t, a.DescribeSubnets, &sdk.DescribeSubnetsInput{Filters: filter("tag:Name", "lan")}).Subnets[0]
	in := a.launch(1)
	in.KeyName, in.UserData = new("mine"), new(base64.StdEncoding.EncodeToString([]byte("#!/bin/sh\n\xff")))
	in.SubnetId, in.PrivateIpAddress = subnet.SubnetId, new("10.20.99.1")
	in.Placement = &types.Placement{AvailabilityZone: new("west")}
	in.TagSpecifications = tagsFor("instance", "Name", "<web> & co", "empty", "")
	ids := a.run(in)
	got := a.instance(ids[0])
	equal(t, "the instance",
		fmt.Sprintln(*got.ImageId, got.InstanceType, *got.KeyName, *got.Placement.AvailabilityZone,
			*got.PrivateIpAddress,
			*got.SubnetId, *got.State.Code, textOf(got.Tags)),
		fmt.Sprintln(*in.ImageId, "m1.tiny mine west 10.20.99.1", *subnet.SubnetId, "16 Name=<web> & co empty="))
	equal(t, "Nova's name", a.nova("name"), "<web> & co")
	equal(t, "the id", ids[0], "i-"+strings.ReplaceAll(a.nova("id"), "-", "")[:17])
	equal(t, "user data", *in.UserData, *must(t, a.DescribeInstanceAttribute,
		&sdk.DescribeInstanceAttributeInput{InstanceId: &ids[0], Attribute: "userData"}).UserData.Value)
	nics := must(t, a.DescribeNetworkInterfaces, &sdk.DescribeNetworkInterfacesInput{
		Filters: filter("attachment.instance-id", ids[0]),
	}).NetworkInterfaces
	equal(t, "MAC", *nics[0].MacAddress, *got.NetworkInterfaces[0].MacAddress)
	refused(t, "InvalidIPAddress.InUse", a.RunInstances, withoutToken(in))
	if err := sdk.NewInstanceStatusOkWaiter(a).Wait(t.Context(),
		&sdk.DescribeInstanceStatusInput{InstanceIds: ids}, patience); err != nil {
		t.Error(err)
	}

	must(t, a.RebootInstances, &sdk.RebootInstancesInput{InstanceIds: ids})
	stop := must(t, a.StopInstances, &sdk.StopInstancesInput{InstanceIds: ids}).StoppingInstances[0]
	equal(t, "stop", stop.PreviousState.Name+" "+stop.CurrentState.Name, "running stopping")
	a.await("stopped", ids...)
	stop = must(t, a.StopInstances, &sdk.StopInstancesInput{InstanceIds: ids}).StoppingInstances[0]
	equal(t, "stop again", stop.PreviousState.Name+" "+stop.CurrentState.Name, "stopped stopped")
	refused(t, "IncorrectInstanceState", a.RebootInstances, &sdk.RebootInstancesInput{InstanceIds: ids})
	equal(t, "statuses", len(must(t, a.DescribeInstanceStatus, nil).InstanceStatuses), 0)
	must(t, a.StartInstances, &sdk.StartInstancesInput{InstanceIds: ids})
	a.await("running", ids...)
	log, _ := base64.StdEncoding.DecodeString(
		*must(t, a.GetConsoleOutput, &sdk.GetConsoleOutputInput{InstanceId: &ids[0]}).Output)
	if !strings.HasPrefix(string(log), "simulated guest") {
		t.Errorf("console: %q", log)
	}

	end := must(t, a.TerminateInstances, &sdk.TerminateInstancesInput{InstanceIds: ids}).TerminatingInstances[0]
	equal(t, "terminate", end.CurrentState.Name, "shutting-down")
	a.await("terminated", ids...)
	end = must(t, a.TerminateInstances, &sdk.TerminateInstancesInput{InstanceIds: ids}).TerminatingInstances[0]
	equal(t, "terminate again", end.PreviousState.Name+" "+end.CurrentState.Name, "terminated terminated")
	equal(t, "tags afterwards", textOf(a.instances(nil)[0].Tags), textOf(got.Tags))
	equal(t, "Nova's server", a.nova("id"), "")
	refused(t, "IncorrectInstanceState", a.StartInstances, &sdk.StartInstancesInput{InstanceIds: ids})
}

// withoutToken returns a request for which the SDK makes a new client token.
func withoutToken(in *sdk.RunInstancesInput) *sdk.RunInstancesInput {
	again := *in
	again.ClientToken = nil
	return &again
}

func TestPasswordData(t *testing.T) {
	t.Parallel()
	c := cloudtest.Start(t, cloudtest.Fleet+`
image "windows" {
  source     = "https://images.example.org/windows.qcow2"
  properties = { os_type = "windows" }
  checksum   = "sha256:3333333333333333333333333333333333333333333333333333333333333333"
}`)
	a := accountOf(t, c.NewUser(t, "office"))
	must(t, a.CreateKeyPair, &sdk.CreateKeyPairInput{KeyName: new("k")})
	for image, hasPassword := range map[string]bool{"windows": true, "deb*": false} {
		in := a.launch(1)
		in.KeyName = new("k")
		named := &sdk.DescribeImagesInput{Filters: filter("name", image)}
		in.ImageId = must(t, a.DescribeImages, named).Images[0].ImageId
		data := must(t, a.GetPasswordData, &sdk.GetPasswordDataInput{InstanceId: &a.run(in)[0]}).PasswordData
		equal(t, "a password for "+image, data != nil && *data != "", hasPassword)
	}

	// The instances of one request don't share a password.
	key := must(t, a.CreateKeyPair, &sdk.CreateKeyPairInput{KeyName: new("own")}).KeyMaterial
	private, err := ssh.ParseRawPrivateKey([]byte(*key))
	if err != nil {
		t.Fatal(err)
	}
	in, passwords := a.launch(2), map[string]bool{}
	in.KeyName = new("own")
	windows := &sdk.DescribeImagesInput{Filters: filter("name", "windows")}
	in.ImageId = must(t, a.DescribeImages, windows).Images[0].ImageId
	for _, id := range a.run(in) {
		data := must(t, a.GetPasswordData, &sdk.GetPasswordDataInput{InstanceId: &id}).PasswordData
		encrypted, _ := base64.StdEncoding.DecodeString(*data)
		//lint:ignore SA1019 EC2's clients do this.
		password, _ := rsa.DecryptPKCS1v15(nil, private.(*rsa.PrivateKey), encrypted)
		passwords[string(password)] = true
	}
	equal(t, "different passwords", len(passwords), 2)
}

func TestClientToken(t *testing.T) {
	a := newAccount(t, "tokens")
	in := a.launch(2)
	in.ClientToken = new("once")
	t.Run("at once", func(t *testing.T) {
		for range 4 {
			t.Run("", func(t *testing.T) {
				t.Parallel()
				must(t, a.RunInstances, new(*in))
			})
		}
	})
	ids := a.run(in)
	equal(t, "instances", len(a.instances(nil)), 2)
	other := a.launch(1)
	other.ClientToken = in.ClientToken
	refused(t, "IdempotentParameterMismatch", a.RunInstances, other)
	must(t, a.TerminateInstances, &sdk.TerminateInstancesInput{InstanceIds: ids})
	a.await("terminated", ids...)
	again := must(t, a.RunInstances, in).Instances
	equal(t, "after the end", *again[1].InstanceId+" "+string(again[1].State.Name), ids[1]+" terminated")
}

func TestFiltersAndPages(t *testing.T) {
	a := newAccount(t, "pages")
	web, db := a.launch(5), a.launch(2)
	web.TagSpecifications = tagsFor("instance", "Name", "web", "tier", "front*")
	db.InstanceType, db.TagSpecifications = "m1.small", tagsFor("instance", "tier", "fronts")
	ids := append(a.run(web), a.run(db)...)
	equal(t, "reservations", len(must(t, a.DescribeInstances, nil).Reservations), 2)
	for want, filters := range map[int][][]types.Filter{
		7: {filter("tag:tier", "front*"), filter("instance-state-name", "stopped", "running"),
			filter("tag-key", "tier")},
		5: {filter("tag:tier", `front\*`), filter("tag:Name", "w?b"), filter("instance-type", "*tiny")},
		2: {filter("launch-index", "0"), filter("tag-value", "fronts"), filter("instance-id", ids[0], ids[6], "i-0")},
		1: {append(filter("launch-index", "1"), filter("tag:Name", "*")...)},
		0: {filter("tag:Name", "WEB"), filter("tag:Name", "w.b"), filter("tag:tier", "web")},
	} {
		for _, f := range filters {
			equal(t, fmt.Sprint(*f[0].Name, f[0].Values), len(a.instances(&sdk.DescribeInstancesInput{Filters: f})),
				want)
		}
	}
	var listed []string
	pages, n := sdk.NewDescribeInstancesPaginator(a, &sdk.DescribeInstancesInput{MaxResults: new(int32(3))}), 0
	for ; pages.HasMorePages(); n++ {
		page, err := pages.NextPage(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range page.Reservations {
			for _, in := range r.Instances {
				listed = append(listed, *in.InstanceId)
			}
		}
	}
	if n != 3 || !slices.Equal(listed, ids) {
		t.Errorf("%d pages with %v, want 3 with %v", n, listed, ids)
	}
	for code, in := range map[string]*sdk.DescribeInstancesInput{
		"InvalidParameterValue: colour": {Filters: filter("colour", "red")},
		"InvalidPaginationToken":        {NextToken: new("next")},
		"InvalidParameterCombination":   {InstanceIds: ids, MaxResults: new(int32(5))},
		"InvalidInstanceID.Malformed":   {InstanceIds: []string{"web"}},
		"InvalidInstanceID.NotFound":    {InstanceIds: []string{ids[0], "i-0123456789abcdef0"}},
	} {
		refused(t, code, a.DescribeInstances, in)
	}
}

func TestRefusedLaunches(t *testing.T) {
	a := newAccount(t, "limited")
	a.user.Do(t, 201, "POST /image/v2/images", `{"name": "queued"}`) // Dry runs read the upload store for it.
	type input = sdk.RunInstancesInput
	for code, edit := range map[string]func(*input){
		"DryRunOperation": func(in *input) { in.DryRun = new(true) },
		"InvalidAMIID.NotFound": func(in *input) {
			in.ImageId, in.DryRun = new("ami-01234567"), new(true)
		},
		"InvalidAMIID.Malformed":          func(in *input) { in.ImageId = new("debian") },
		"MissingParameter: ImageId":       func(in *input) { in.ImageId = nil },
		"InvalidParameterValue: t9.nano":  func(in *input) { in.InstanceType = "t9.nano" },
		"InvalidParameterValue: MinCount": func(in *input) { in.MinCount = new(int32(2)) },
		"InvalidParameterValue: BASE64":   func(in *input) { in.UserData = new("#!") },
		"InvalidParameterValue: zone": func(in *input) {
			in.Placement = &types.Placement{AvailabilityZone: new("x")}
		},
		"InvalidKeyPair.NotFound":    func(in *input) { in.KeyName = new("nobody") },
		"InvalidSubnetID.NotFound":   func(in *input) { in.SubnetId = new("subnet-01234567") },
		"InvalidGroup.NotFound":      func(in *input) { in.SecurityGroups = []string{"open"} },
		"UnknownParameter: KernelId": func(in *input) { in.KernelId = new("aki-01234567") },
		"UnsupportedOperation: can only be stop": func(in *input) {
			in.InstanceInitiatedShutdownBehavior = "terminate"
		},
		"InstanceLimitExceeded": func(in *input) {
			in.MinCount, in.MaxCount = new(int32(3)), new(int32(3))
		},
	} {
		in := a.launch(1)
		edit(in)
		refused(t, code, a.RunInstances, in)
	}
	equal(t, "instances", len(a.instances(nil)), 0)
	some := a.launch(1)
	some.MaxCount = new(int32(9))
	ids := a.run(some)
	equal(t, "as many as the quota allows", len(ids), 2)
	refused(t, "DryRunOperation", a.TerminateInstances,
		&sdk.TerminateInstancesInput{InstanceIds: ids, DryRun: new(true)})
	refused(t, "DryRunOperation", a.RebootInstances, &sdk.RebootInstancesInput{InstanceIds: ids, DryRun: new(true)})
	equal(t, "after dry runs", a.nova("status")+a.nova("OS-EXT-STS:task_state"), "ACTIVE")
	refused(t, "UnsupportedOperation: elastic", a.AllocateAddress, nil)
	refused(t, "InvalidAction", a.DescribeBundleTasks, nil)
}

func TestLaunchWithoutRoom(t *testing.T) {
	a := newAccount(t, "full")
	in := a.launch(1)
	in.InstanceType = "m1.huge"
	id := *must(t, a.RunInstances, in).Instances[0].InstanceId
	cloudtest.Eventually(t, func() error {
		if got := a.instance(id); got.State.Name != "terminated" {
			return fmt.Errorf("it is %s", got.State.Name)
		}
		return nil
	})
	equal(t, "reason", *a.instance(id).StateReason.Code, "Server.InsufficientInstanceCapacity")
	must(t, a.TerminateInstances, &sdk.TerminateInstancesInput{InstanceIds: []string{id}})
	a.await("terminated", id)
	equal(t, "Nova's server", a.nova("id"), "")
}

func TestAttributes(t *testing.T) {
	a := newAccount(t, "attributes")
	in := a.launch(1)
	in.DisableApiTermination = new(true)
	ids := a.run(in)
	refused(t, "OperationNotPermitted", a.TerminateInstances, &sdk.TerminateInstancesInput{InstanceIds: ids})
	must(t, a.CreateTags, &sdk.CreateTagsInput{Resources: ids, Tags: tags("while", "locked")})
	protect := func(on bool) {
		must(t, a.ModifyInstanceAttribute, &sdk.ModifyInstanceAttributeInput{
			InstanceId: &ids[0], DisableApiTermination: &types.AttributeBooleanValue{Value: &on},
		})
		equal(t, "protection", on, *must(t, a.DescribeInstanceAttribute, &sdk.DescribeInstanceAttributeInput{
			InstanceId: &ids[0], Attribute: "disableApiTermination",
		}).DisableApiTermination.Value)
	}
	protect(false)
	resize := func(to string) *sdk.ModifyInstanceAttributeInput {
		return &sdk.ModifyInstanceAttributeInput{InstanceId: &ids[0], InstanceType: &types.AttributeValue{Value: &to}}
	}
	refused(t, "IncorrectInstanceState", a.ModifyInstanceAttribute, resize("m1.small"))
	must(t, a.StopInstances, &sdk.StopInstancesInput{InstanceIds: ids})
	a.await("stopped", ids...)
	refused(t, "Unsupported", a.ModifyInstanceAttribute, resize("m1.huge"))
	equal(t, "type", a.instance(ids[0]).InstanceType, "m1.tiny")
	must(t, a.ModifyInstanceAttribute, resize("m1.small"))
	equal(t, "Nova's status", a.nova("status"), "SHUTOFF")
	must(t, a.StartInstances, &sdk.StartInstancesInput{InstanceIds: ids})
	protect(true)
	equal(t, "type", a.instance(ids[0]).InstanceType, "m1.small")
	refused(t, "UnsupportedOperation", a.ModifyInstanceAttribute, &sdk.ModifyInstanceAttributeInput{
		InstanceId: &ids[0], Attribute: "kernel", Value: new("aki-01234567"),
	})
}

func TestTags(t *testing.T) {
	a := newAccount(t, "tags")
	in := a.launch(1)
	ids := a.run(in)
	equal(t, "without a name", textOf(a.instance(ids[0]).Tags)+a.nova("name"), ids[0])
	key := must(t, a.CreateKeyPair, &sdk.CreateKeyPairInput{KeyName: new("k"), KeyType: "ed25519"}).KeyPairId
	both := []string{ids[0], *key}
	must(t, a.CreateTags, &sdk.CreateTagsInput{Resources: both, Tags: tags("Name", "db", "a", "1", "b", "")})
	equal(t, "in Nova", a.nova("name")+" "+a.nova("metadata", "a"), "db 1")
	found := must(t, a.DescribeTags, &sdk.DescribeTagsInput{Filters: filter("key", "b")}).Tags
	equal(t, "tags", fmt.Sprint(len(found), found[0].ResourceType, found[1].ResourceType), "2instancekey-pair")
	must(t, a.DeleteTags, &sdk.DeleteTagsInput{Resources: both,
		Tags: append(tags("a", "2"), types.Tag{Key: new("Name")})})
	equal(t, "left", textOf(a.instance(ids[0]).Tags)+" "+a.nova("name"), "a=1 b= "+ids[0])
	equal(t, "left of the key", textOf(must(t, a.DescribeKeyPairs, nil).KeyPairs[0].Tags), "a=1 b=")
	must(t, a.DeleteTags, &sdk.DeleteTagsInput{Resources: both})
	var many []string
	for i := range 51 {
		many = append(many, fmt.Sprint(i), "")
	}
	for code, in := range map[string]*sdk.CreateTagsInput{
		"TagLimitExceeded":      {Resources: both, Tags: tags(many...)},
		"InvalidParameterValue": {Resources: both, Tags: tags("aws:x", "")},
		"InvalidID":             {Resources: []string{ids[0], "x-1"}, Tags: tags("a", "")},
		"UnauthorizedOperation": {Resources: []string{ids[0], *in.ImageId}, Tags: tags("a", "")},
	} {
		refused(t, code, a.CreateTags, in)
	}
	equal(t, "tags", len(must(t, a.DescribeTags, &sdk.DescribeTagsInput{Filters: filter("resource-id", both...)}).Tags),
		0)
}

const folder = `novaplan { stack = "files" }

security_group "web" {
  ingress {
    protocol = "tcp"
    ports    = [443]
  }
}

instance "web" {
  flavor          = flavor["m1.tiny"]
  image           = image.debian
  pool            = pool.vms
  metadata        = { team = "shop" }
  security_groups = [security_group.web]
  user_data       = "#!/bin/sh\n"

  nic { network = network.lan }
}
`

func TestStackOfAFolder(t *testing.T) {
	a := newAccount(t, "files")
	a.user.Cluster.Apply(t, "files", folder)
	got := a.instances(&sdk.DescribeInstancesInput{Filters: filter("instance.group-name", "web")})[0]
	equal(t, "tags", textOf(got.Tags), "Name=web team=shop")
	rule := must(t, a.DescribeSecurityGroups, &sdk.DescribeSecurityGroupsInput{
		GroupIds: []string{*got.SecurityGroups[0].GroupId},
	}).SecurityGroups[0].IpPermissions[0]
	equal(t, "rule", fmt.Sprintln(*rule.IpProtocol, *rule.FromPort, *rule.ToPort, *rule.IpRanges[0].CidrIp),
		"tcp 443 443 0.0.0.0/0\n")
	ids := []string{*got.InstanceId}
	const where = "OperationNotPermitted: belongs to a folder"
	refused(t, where, a.StopInstances, &sdk.StopInstancesInput{InstanceIds: ids})
	refused(t, where, a.TerminateInstances, &sdk.TerminateInstancesInput{InstanceIds: ids})
	refused(t, where, a.CreateTags, &sdk.CreateTagsInput{Resources: ids, Tags: tags("a", "b")})
	refused(t, where, a.RunInstances, a.launch(1))
	refused(t, "UnauthorizedOperation", a.DescribeInstanceAttribute,
		&sdk.DescribeInstanceAttributeInput{InstanceId: &ids[0], Attribute: "userData"})
	must(t, a.RebootInstances, &sdk.RebootInstancesInput{InstanceIds: ids})
}
