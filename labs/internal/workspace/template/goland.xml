<component name="ProjectRunConfigurationManager">
  <configuration default="true" type="GoTestRunConfiguration" factoryName="Go Test">
    <envs>
      <env name="TINYKV_EDITOR" value="1" />
    </envs>
    <framework value="gotest" />
    <method v="2" />
  </configuration>
</component>
