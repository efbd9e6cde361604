<domain type="kvm">
  <name>np-2f8e7c3a-web</name>
  <uuid>2f8e7c3a-9d54-4c0e-8a31-7d3c5b1f0a11</uuid>
  <metadata><np:stamp xmlns:np="https://novaplan.dev/xmlns/domain/1" cluster="0c9d1fd4-31aa-4f6e-8a0b-3f2f6f1c2b7e" fleet="prod" stack="web" address="instance.web[&#34;größer&#34;]" instance="2f8e7c3a-9d54-4c0e-8a31-7d3c5b1f0a11" request="req-1" record="{&#xA;  &#34;flavor&#34;: &#34;m1.small&#34;&#xA;}" generation="3"/></metadata>
  <maxMemory slots="16" unit="MiB">16384</maxMemory>
  <memory unit="MiB">4096</memory>
  <vcpu placement="static" current="4">8</vcpu>
  <os>
    <type arch="x86_64" machine="pc-q35-7.2">hvm</type>
  </os>
  <features>
    <acpi></acpi>
    <apic></apic>
  </features>
  <cpu mode="custom" match="exact"><model fallback="forbid">Skylake-Client</model><feature policy="require" name="md-clear"/><numa><cell id="0" cpus="0-7" memory="4096" unit="MiB"/></numa></cpu>
  <clock offset="utc">
    <timer name="rtc" tickpolicy="catchup"></timer>
    <timer name="pit" tickpolicy="delay"></timer>
    <timer name="hpet" present="no"></timer>
    <timer name="kvmclock" present="yes"></timer>
  </clock>
  <on_poweroff>destroy</on_poweroff>
  <on_reboot>restart</on_reboot>
  <on_crash>destroy</on_crash>
  <devices>
    <disk type="file" device="disk">
      <driver name="qemu" type="qcow2" cache="none" discard="unmap"></driver>
      <source file="/srv/shared/np-root &amp; &lt;co&gt;.qcow2"></source>
      <target dev="vda" bus="virtio"></target>
      <serial>root</serial>
      <boot order="1"></boot>
    </disk>
    <disk type="file" device="disk">
      <driver name="qemu" type="qcow2" discard="unmap"></driver>
      <source file="/srv/local/eph0.qcow2"></source>
      <target dev="vdb" bus="virtio"></target>
      <serial>ephemeral0</serial>
    </disk>
    <disk type="file" device="disk">
      <driver name="qemu" type="raw" discard="unmap"></driver>
      <source file="/srv/local/eph1.raw"></source>
      <target dev="vdc" bus="virtio"></target>
      <serial>ephemeral1</serial>
    </disk>
    <disk type="file" device="disk">
      <driver name="qemu" type="qcow2" discard="unmap"></driver>
      <source file="/srv/local/swap.qcow2"></source>
      <target dev="vdd" bus="virtio"></target>
      <serial>swap</serial>
    </disk>
    <disk type="file" device="disk">
      <driver name="qemu" type="raw"></driver>
      <source file="/srv/shared/config.iso"></source>
      <target dev="vde" bus="virtio"></target>
      <readonly></readonly>
      <serial>config</serial>
    </disk>
    <interface type="bridge">
      <mac address="02:4e:50:00:00:01"></mac>
      <source bridge="br0"></source>
      <model type="virtio"></model>
      <mtu size="9000"></mtu>
    </interface>
    <interface type="network">
      <mac address="02:4e:50:00:00:02"></mac>
      <source network="default"></source>
      <model type="e1000e"></model>
      <filterref filter="np-2f8e7c3a-9d54-4c0e-8a31-7d3c5b1f0a11-024e50000002"></filterref>
    </interface>
    <serial type="pty">
      <log file="/var/log/libvirt/qemu/np-2f8e7c3a-web-serial0.log" append="on"></log>
      <target port="0"></target>
    </serial>
    <console type="pty">
      <target type="serial" port="0"></target>
    </console>
    <channel type="unix">
      <target type="virtio" name="org.qemu.guest_agent.0"></target>
    </channel>
    <input type="tablet" bus="usb"></input>
    <graphics type="vnc" autoport="yes">
      <listen type="address" address="127.0.0.1"></listen>
    </graphics>
    <video>
      <model type="vga"></model>
    </video>
    <memballoon model="virtio">
      <stats period="10"></stats>
    </memballoon>
    <rng model="virtio">
      <backend model="random">/dev/urandom</backend>
    </rng>
    <controller type="usb" model="qemu-xhci"></controller>
    <controller type="pci" index="0" model="pcie-root"></controller>
    <controller type="pci" index="1" model="pcie-root-port"></controller>
    <controller type="pci" index="2" model="pcie-root-port"></controller>
    <controller type="pci" index="3" model="pcie-root-port"></controller>
    <controller type="pci" index="4" model="pcie-root-port"></controller>
    <controller type="pci" index="5" model="pcie-root-port"></controller>
    <controller type="pci" index="6" model="pcie-root-port"></controller>
    <controller type="pci" index="7" model="pcie-root-port"></controller>
    <controller type="pci" index="8" model="pcie-root-port"></controller>
    <controller type="pci" index="9" model="pcie-root-port"></controller>
    <controller type="pci" index="10" model="pcie-root-port"></controller>
    <controller type="pci" index="11" model="pcie-root-port"></controller>
    <controller type="pci" index="12" model="pcie-root-port"></controller>
    <controller type="pci" index="13" model="pcie-root-port"></controller>
    <controller type="pci" index="14" model="pcie-root-port"></controller>
    <controller type="pci" index="15" model="pcie-root-port"></controller>
    <panic model="isa"></panic>
  </devices>
</domain>
