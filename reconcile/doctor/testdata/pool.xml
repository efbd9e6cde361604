<pool type='dir'>
  <name>vms</name>
  <uuid>b38ad92b-380a-40a3-a1c9-e456897866d0</uuid>
  <capacity unit='bytes'>270553174016</capacity>
  <allocation unit='bytes'>49325359104</allocation>
  <available unit='bytes'>221227814912</available>
  <source>
  </source>
  <target>
    <path>/srv/shared</path>
    <permissions>
      <mode>0755</mode>
      <owner>0</owner>
      <group>0</group>
    </permissions>
  </target>
</pool>
