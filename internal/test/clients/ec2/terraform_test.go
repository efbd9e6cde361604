package ec2

import (
	"fmt"
	"testing"

	sdk "github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

// TestRulesByTheirIDs makes, reads, changes and removes a rule as aws_vpc_security_group_ingress_rule does.
func TestRulesByTheirIDs(t *testing.T) {
	a := newAccount(t, "rule-ids")
	group := must(t, a.CreateSecurityGroup,
		&sdk.CreateSecurityGroupInput{GroupName: new("web"), Description: new("front")}).GroupId
	allow := &sdk.AuthorizeSecurityGroupIngressInput{
		GroupId: group, TagSpecifications: tagsFor("security-group-rule", "a", "b"), IpPermissions: []types.IpPermission{
			{IpProtocol: new("-1"), UserIdGroupPairs: []types.UserIdGroupPair{{GroupId: group, Description: new("us")}}},
		},
	}
	made := must(t, a.AuthorizeSecurityGroupIngress, allow).SecurityGroupRules
	equal(t, "new rules", len(made), 1)
	id := *made[0].SecurityGroupRuleId
	one := &sdk.DescribeSecurityGroupRulesInput{SecurityGroupRuleIds: []string{id}}
	describe := func() string {
		r := must(t, a.DescribeSecurityGroupRules, one).SecurityGroupRules[0]
		equal(t, "the remote group", *r.ReferencedGroupInfo.GroupId, *group)
		return fmt.Sprintln(*r.IsEgress, *r.IpProtocol, *r.FromPort, *r.ToPort, *r.Description, textOf(r.Tags))
	}
	equal(t, "the rule", describe(), "false -1 -1 -1 us a=b\n")
	next := &types.SecurityGroupRuleRequest{
		IpProtocol: new("tcp"), FromPort: new(int32(80)), ToPort: new(int32(81)), ReferencedGroupId: group,
		Description: new("http"),
	}
	modify := &sdk.ModifySecurityGroupRulesInput{
		GroupId:            group,
		SecurityGroupRules: []types.SecurityGroupRuleUpdate{{SecurityGroupRuleId: &id, SecurityGroupRule: next}},
	}
	must(t, a.ModifySecurityGroupRules, modify)
	second := *must(t, a.AuthorizeSecurityGroupIngress, allow).SecurityGroupRules[0].SecurityGroupRuleId
	must(t, a.CreateTags, &sdk.CreateTagsInput{Resources: []string{id, *group, second}, Tags: tags("c", "d")})
	next.IpProtocol = new("-1")
	refused(t, "InvalidPermission.Duplicate", a.ModifySecurityGroupRules, modify)
	equal(t, "the changed rule", describe(), "false tcp 80 81 http a=b c=d\n")

	const missing = "InvalidSecurityGroupRuleId.NotFound"
	refused(t, missing, accountOf(t, a.user.Cluster.NewUser(t, "rule-ids-other")).DescribeSecurityGroupRules, one)
	refused(t, missing, a.RevokeSecurityGroupEgress,
		&sdk.RevokeSecurityGroupEgressInput{GroupId: group, SecurityGroupRuleIds: []string{id}})
	must(t, a.RevokeSecurityGroupIngress,
		&sdk.RevokeSecurityGroupIngressInput{GroupId: group, SecurityGroupRuleIds: []string{id}})
	refused(t, missing, a.DescribeSecurityGroupRules, one)
	equal(t, "the second rule and two for egress", len(must(t, a.DescribeSecurityGroupRules,
		&sdk.DescribeSecurityGroupRulesInput{Filters: filter("group-id", *group)}).SecurityGroupRules), 3)
}

// TestRootSizeAndMetadataOptions sets and changes what aws_instance has in root_block_device and metadata_options.
func TestRootSizeAndMetadataOptions(t *testing.T) {
	a := newAccount(t, "root-size")
	in := a.launch(1)
	in.MetadataOptions = &types.InstanceMetadataOptionsRequest{HttpEndpoint: "on", HttpTokens: "optional"}
	refused(t, "InvalidParameterValue", a.RunInstances, in)
	in.MetadataOptions.HttpEndpoint, in.BlockDeviceMappings = "enabled", []types.BlockDeviceMapping{
		{DeviceName: new("/dev/vda"), Ebs: &types.EbsBlockDevice{VolumeSize: new(int32(1))}}, // that of its type
	}
	ids := a.run(in)
	modify := &sdk.ModifyInstanceMetadataOptionsInput{InstanceId: &ids[0], HttpPutResponseHopLimit: new(int32(65))}
	refused(t, "InvalidParameterValue", a.ModifyInstanceMetadataOptions, modify)
	*modify.HttpPutResponseHopLimit = 2
	must(t, a.ModifyInstanceMetadataOptions, modify)
	got := a.instance(ids[0])
	o := got.MetadataOptions
	equal(t, "the options", fmt.Sprintln(o.HttpEndpoint, o.HttpTokens, *o.HttpPutResponseHopLimit),
		"enabled optional 2\n")

	a.awaitVolumes(1, filter("attachment.status", "attached"))
	must(t, a.ModifyVolume,
		&sdk.ModifyVolumeInput{VolumeId: got.BlockDeviceMappings[0].Ebs.VolumeId, Size: new(int32(3))})
	cloudtest.Eventually(t, func() error {
		if m := must(t, a.DescribeVolumesModifications, nil).VolumesModifications[0]; m.ModificationState != "completed" {
			return fmt.Errorf("the modification is %s", m.ModificationState)
		}
		return nil
	})
	a.awaitVolumes(1, filter("size", "3"))
	must(t, a.TerminateInstances, &sdk.TerminateInstancesInput{InstanceIds: ids})
}
