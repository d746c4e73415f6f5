# The behavior of Cierzo's Puppet types and providers. The manual is docs/guides/automation.md.
#
# `ensure` is the only property. It hands the whole declaration to `agentctl plan`, so the cluster
# decides what differs. Puppet's own comparison would not notice a removed attribute, and would take
# a scaled role or a generated secret for a difference.
require 'json'
require 'open3'
require 'puppet/pops'

module PuppetX
  module Cierzo
    Sensitive = Puppet::Pops::Types::PSensitiveType::Sensitive

    # The parameters that are not attributes of the resource.
    OWN_PARAMETERS = %i[name ensure provider attributes delete_disks wait].freeze

    # The thesis' stop manifests have these attributes, but no roles.
    STOP_ATTRIBUTES = %w[pool pm_user pm_password vm_user root_password].freeze

    # Runs agentctl. Manifests go to its standard input, so no secret is in a file or an argument.
    class Agentctl
      def initialize(program, type_directories)
        @command = [program, '--output', 'json', *type_directories.flat_map { |d| ['--types', d] }]
      end

      # Returns the parsed output. Raises Puppet::Error with agentctl's reasons.
      def run(*arguments, input: '')
        Puppet.debug("Executing: #{[*@command, *arguments].join(' ')}")
        output, errors, status = Open3.capture3(*@command, *arguments, stdin_data: input)
        return JSON.parse(output.force_encoding('UTF-8')) if status.success?

        raise Puppet::Error, explain(errors.force_encoding('UTF-8').scrub, arguments.first, status)
      end

      # Maps the name of each resource to its row in the status. It fails without a leader, so a
      # resource never counts as absent because the cluster is unreachable.
      def resources
        run('status').fetch('resources').to_h { |row| [row['name'], row] }
      end

      private

      # Positions in the standard input mean nothing to the author of a Puppet manifest.
      def explain(errors, subcommand, status)
        lines = errors.lines(chomp: true).grep_v(/\A(-:\d+:\d+: )?warning: |\A +\d+ s  /)
        text = lines.map { |line| line.sub(/\A-:\d+:\d+: /, '').sub(/ in -;/, ';') }
                    .map { |line| line.delete_prefix("#{subcommand} failed: ") }.join("\n")
        return text unless text.empty?

        status.exitstatus == 4 ? 'the cluster has no leader' : "agentctl #{subcommand}: #{status}"
      end
    end

    # The attributes of a Puppet resource as plain data, in the order of the manifest. The order of
    # the roles is a part of a generic resource's declaration.
    class Declaration
      attr_reader :attributes

      def initialize(resource)
        @secrets = {} # The values that were marked Sensitive, by path: "database.start".
        names = resource.original_parameters.keys - OWN_PARAMETERS
        given = names.reject { |name| resource.class.metaparam?(name) }
                     .map { |name| [name.to_s, resource[name], resource.parameter(name).sensitive] }
        hidden = resource.parameter(:attributes)&.sensitive
        given += (resource[:attributes] || {}).map { |name, value| [name.to_s, value, hidden] }
        @attributes = given.to_h { |name, value, sensitive| [name, plain(value, name, sensitive)] }
        @attributes.compact!
        return if given.map(&:first).uniq.size == given.size

        raise Puppet::Error, 'an attribute is set both directly and in `attributes`'
      end

      # Removes Sensitive values from a text of agentctl, which knows only the secrets of the type.
      def redact(text)
        @secrets.reduce(text) do |result, (path, values)|
          # A change shows the old value too, and an error may show a part of the new one.
          key = Regexp.escape(path)
          result = result.sub(/\A#{key}(\.[\w.]+)?: .*/m, "#{path}: changed [redacted]")
                         .gsub(/(\.#{key}(?:\.[\w.]+)?: .*?(?:, got|unknown value)) .*/, '\1 [redacted]')
          values.reduce(result) { |rest, value| rest.gsub(value, '[redacted]') }
        end
      end

      private

      def plain(value, path, sensitive)
        case value
        when Sensitive then plain(value.unwrap, path, true)
        when Hash then value.to_h { |k, v| [k.to_s, plain(v, "#{path}.#{k}", sensitive)] }
        when Array then value.map { |element| plain(element, path, sensitive) }
        when nil, :undef then nil
        else
          # Replacing a very short value everywhere would garble the message.
          (@secrets[path] ||= []).concat([value.to_s].select { |text| text.size > 3 }) if sensitive
          [true, false].include?(value) || value.is_a?(Numeric) ? value : value.to_s
        end
      end
    end

    # What one run has to do for one resource. Creating it changes nothing.
    class Change
      attr_reader :details, :warnings, :actions

      # `rows` is the result of Agentctl#resources.
      def initialize(resource, agentctl, rows)
        @resource = resource
        @name = resource[:name]
        @agentctl = agentctl
        @rows = rows
        @row = rows[@name]
        @declaration = Declaration.new(resource)
        @details = []
        @warnings = []
        @actions = []
        redacting { @arguments = decide }
        warn_of_state unless needed?
      end

      def needed?
        !@arguments.nil?
      end

      def perform
        wait = @resource[:wait] ? ['--timeout', @resource[:wait]] : ['--no-wait']
        redacting { @agentctl.run(*@arguments, *wait, input: @manifest || '') }
      rescue Puppet::Error
        # Another host with the same catalog may have finished the deletion first.
        raise unless @resource[:ensure] == :absent && !@agentctl.resources.key?(@name)
      end

      private

      # Returns the arguments of the agentctl command that makes the change, or nil.
      def decide
        current = @row ? @row['ensure'] : 'absent'
        wanted = @resource[:ensure].to_s
        if @row && @row['type'] != @resource.class.cierzo_type
          return nil if wanted == 'absent'

          raise Puppet::Error, "a resource of type #{@row['type']} already has the name #{@name}"
        end
        return decide_deletion(current) if wanted == 'absent'
        raise Puppet::Error, "#{@name} is being deleted; run Puppet again later" if @row && current == 'absent'

        wanted = @row ? current : 'running' if wanted == 'present'
        names = @declaration.attributes.keys
        names -= STOP_ATTRIBUTES if wanted == 'stopped'
        names.empty? ? decide_power(current, wanted) : decide_declaration(wanted)
      end

      # Without a change Puppet applies the dependent resources, whatever the state of the VMs.
      def warn_of_state
        return if @resource[:ensure] == :absent || @row&.fetch('ensure') != 'running'
        return if @row['state'] == 'running'

        @warnings << "#{@name} is stored as declared, but its state is #{@row['state']}; " \
                     "see: agentctl status #{@name}"
      end

      def decide_deletion(current)
        return nil if current == 'absent'

        unless @resource[:delete_disks]
          # A purge with `noop` is how Puppet lists unmanaged resources, so it must not fail.
          @details = ['a run without noop would refuse to delete it without delete_disks => true']
          return [] if @resource.noop?

          raise Puppet::Error, "confirmation is required to delete #{@name} and its disks; declare " \
                               'it with ensure => absent and delete_disks => true, or run: ' \
                               "agentctl delete #{@name}"
        end
        @details = ['its VMs will be stopped and deleted; stateful disks are retained']
        ['delete', '--yes', @name]
      end

      # A declaration without roles only starts or stops the stored resource.
      def decide_power(current, wanted)
        raise Puppet::Error, "there is no resource #{@name}; to create it, declare its roles" unless @row

        [wanted == 'running' ? 'start' : 'stop', @name] unless current == wanted
      end

      # Puppet never passes --new-disks, so the leader refuses to put a stateful VM on a new disk.
      def decide_declaration(wanted)
        attributes = @declaration.attributes.merge('ensure' => wanted)
        # agentctl reads JSON as YAML, which needs escapes for more characters.
        @manifest = JSON.generate(@resource.class.cierzo_type => { @name => attributes })
                        .gsub(/[\u007f-\u009f\u2028\u2029\ufeff]/) { |c| format('\u%04x', c.ord) }
        options = @resource[:delete_disks] ? [] : ['--keep-disks']
        apply = ['apply', '--yes', *options, '-']
        return apply if @resource.noop? && note_managed_files

        plan = @agentctl.run('plan', *options, '-', input: @manifest)
        is_changed = plan.fetch('changes').first['change'] != 'unchanged'
        @warnings = redact_all(plan['warnings']) if is_changed || @resource.noop?
        return nil unless is_changed

        describe(plan, wanted)
        apply
      end

      # With --noop, Puppet has not written the files that it manages. Returns true if one of them
      # does not exist, so that no plan can be made.
      def note_managed_files
        managed = @resource.named_files.uniq.select { |path| @resource.catalog&.resource(:file, path) }
        existing, missing = managed.partition { |path| File.exist?(path) }
        @actions = existing.map { |path| "any pending change of File[#{path}] is not included" }
        @details = missing.map { |path| "the plan needs File[#{path}], which does not exist yet" }
        !missing.empty?
      end

      def describe(plan, wanted)
        row = plan['changes'].first
        details = row['details'].grep_v(/\Aensure: /).map { |line| without_text(line) }
        @details = redact_all(details + row['effects'])
        @actions += redact_all(own(plan['actions']).map { |action| action['text'] } +
                               own(plan['blocked']).map { |one| "#{one['instance']}: #{one['reason']}" })
        has_template = @declaration.attributes.keys.intersection(%w[vm_domain domain]).any?
        return if wanted != 'stopped' || has_template || !details.include?('vm_domain: changed')

        @warnings << 'this also removes the stored vm_domain, so `agentctl start` would use the built-in ' \
                     'template; to only stop the resource, declare nothing but ensure => stopped'
      end

      # The old value of a text may have been Sensitive, which this run cannot know.
      def without_text(detail)
        key = detail[/\A[\w.]+(?=: )/]
        is_text = @resource.class.text_attributes.include?(key) || key&.end_with?('.vm_domain')
        is_text ? "#{key}: changed" : detail
      end

      # Selects the rows of this resource's instances, and not those of "NAME-test". A VM that exists
      # can have any name, and a new one usually has that of its resource.
      def own(rows)
        owners = @rows.flat_map { |name, row| row.fetch('instances', []).map { |one| [one['name'], name] } }.to_h
        names = @row ? [@name] : [@name, @declaration.attributes['renamed_from']]
        longer = @rows.keys.select { |name| name.start_with?("#{@name}-") }.map { |name| "#{name}-" }
        rows.select do |row|
          instance = row['instance']
          next names.include?(owners[instance]) if owners.key?(instance)

          instance.start_with?("#{@name}-") && !instance.start_with?(*longer)
        end
      end

      def redact_all(lines)
        lines.map { |line| @declaration.redact(line) }
      end

      def redacting
        yield
      rescue Puppet::Error => e
        text = @declaration.redact(e.message)
        if text.include?('--new-disks')
          text += "\nPuppet never confirms this. Edit the output of `agentctl get #{@name}`, and " \
                  'apply it with: agentctl apply --new-disks FILE'
        end
        raise Puppet::Error.new(text), cause: nil
      end
    end

    # The methods of the property `ensure`.
    module Ensure
      # Planning here makes Puppet report a refusal once, and not as a failed change.
      def retrieve
        current = provider.state
        @change = provider.plan if should
        current
      end

      def insync?(_current)
        @change.warnings.each { |line| warning(line) }
        @change.actions.each { |line| notice("Plan: #{line}") } if noop
        !@change.needed?
      end

      # Puppet calls this to label a change as corrective, and would otherwise plan again.
      def insync_values?(previous, current)
        Array(previous).first == current
      end

      def sync
        @change.perform
        nil
      end

      def should_to_s(value)
        "'#{value}'#{summary}"
      end

      def change_to_s(current, wanted)
        return "created#{summary}" if current == :absent

        verbs = { running: 'started', stopped: 'stopped', absent: 'deleted' }.except(current)
        "#{verbs.fetch(wanted, 'changed')}#{summary}"
      end

      private

      def summary
        @change.nil? || @change.details.empty? ? '' : " (#{@change.details.join('; ')})"
      end
    end

    # The instance methods of each type.
    module Resource
      def initialize(resource)
        self.class.gather_roles(resource) if self.class.any_role && resource.is_a?(Puppet::Resource)
        super
      end

      # Puppet would warn that it redacts only properties. Declaration#redact covers parameters.
      def set_sensitive_parameters(names)
        names.each { |name| parameter(name)&.sensitive = true }
      end

      # `puppet resource` shows the stored declaration, which has no secrets.
      def to_resource
        result = Puppet::Resource.new(self.class, title, parameters: { ensure: provider.state })
        direct, others = provider.stored_attributes.partition do |name, _|
          self.class.cierzo_parameters.include?(name.to_sym)
        end
        direct.each { |name, value| result[name] = value }
        result[:attributes] = others.to_h unless others.empty?
        result
      end

      # Returns the absolute paths in the declaration, such as a template or a list of addresses.
      def named_files(value = original_parameters)
        return named_files(value.values) if value.is_a?(Hash)
        return value.flat_map { |element| named_files(element) } if value.is_a?(Array)

        value.is_a?(String) && value.start_with?('/') ? [value] : []
      end
    end

    # The class methods of each type.
    module Type
      attr_accessor :cierzo_type, :cierzo_parameters, :type_directories, :any_role, :text_attributes

      def parameters_to_include
        [*cierzo_parameters, :attributes]
      end

      # The compiler asks this. In a type such as `generic`, any other name is a role.
      def valid_parameter?(name)
        super || (any_role && name.match?(/\A[a-z][a-z0-9_]*\z/))
      end

      # Moves such roles of a Puppet::Resource into its `attributes`, because they have no parameter.
      def gather_roles(resource)
        names = resource.to_hash.keys.reject { |name| validattr?(name) }
        return if names.empty?

        roles = names.to_h do |name|
          value = resource.delete(name)
          [name.to_s, resource.sensitive_parameters.delete(name) ? Sensitive.new(value) : value]
        end
        resource[:attributes] = roles.merge(resource[:attributes] || {}) do |name|
          raise Puppet::Error, "#{resource.ref}: #{name} is set both directly and in `attributes`"
        end
      end
    end

    # Defines a Puppet type. `parameters` maps each role and attribute to its description.
    # `text_attributes` are the paths of the attributes that accept any text.
    def self.define_type(name, cierzo_type:, summary:, type_directories:, any_role:, text_attributes:,
                         parameters:)
      type = Puppet::Type.newtype(name) do
        @doc = "#{summary}. It is a distributed resource of Cierzo; see `man cierzo-manifest`."
        extend Type
        prepend Resource
        newparam(:name, namevar: true) { desc 'The name of the resource, unique in the cluster' }
        parameters.each { |parameter, text| newparam(parameter.to_sym) { desc text } }
        autorequire(:file) { named_files }
        autorequire(:package) { ['cierzo'] }
        autorequire(:service) { ['agentd'] }
      end
      type.cierzo_type = cierzo_type
      type.cierzo_parameters = parameters.keys.map(&:to_sym)
      type.type_directories = type_directories
      type.any_role = any_role
      type.text_attributes = text_attributes
      define_own_parameters(type)
    end

    def self.define_own_parameters(type)
      type.newproperty(:ensure) do
        desc '`present` creates a running resource, but lets `agentctl stop` and `start` decide later.'
        newvalues(:running, :stopped, :present, :absent)
        prepend Ensure
      end
      type.newparam(:attributes) do
        desc 'A hash of further roles and attributes, for names that Puppet cannot use'
        validate do |value|
          raise ArgumentError, 'must be a hash' unless value.is_a?(Hash)

          own = value.keys.map(&:to_s) & %w[name ensure]
          raise ArgumentError, "set #{own.first} directly, and not in this hash" unless own.empty?
        end
      end
      type.newparam(:delete_disks) do
        desc 'Confirms `ensure => absent`, and other changes that discard a disk of a stateful VM'
        newvalues(:true, :false)
        munge { |value| value.to_s == 'true' }
      end
      type.newparam(:wait) do
        desc 'How long to wait for a change to converge, such as `90s` or `10m`, or `off`'
        defaultto '10m'
        newvalues(:off, :false, /\A\d/) # agentctl parses the duration.
        munge { |value| !%w[off false].include?(value.to_s) && value.to_s }
      end
      type.validate do
        if !self[:ensure] && !PuppetX::Cierzo::Declaration.new(self).attributes.empty?
          raise ArgumentError, 'ensure is required: running, stopped, present or absent'
        end
      end
    end

    def self.define_provider(name)
      Puppet::Type.type(name).provide(:agentctl) do
        desc 'Sends the declaration to the cluster through the agent on this host.'
        commands agentctl: 'agentctl'

        def self.client
          PuppetX::Cierzo::Agentctl.new(command(:agentctl), resource_type.type_directories)
        end

        def self.instances
          type = resource_type.cierzo_type
          names = client.resources.select { |_, row| row['type'] == type && row['ensure'] != 'absent' }.keys
          # Unlike the status, `get` leaves out the VMs of image builds.
          names &= client.run('get').fetch(type, {}).keys if names.any?(/\Abuild-/)
          names.map { |name| new(name: name) }
        end

        def state
          @rows = self.class.client.resources
          row = @rows[resource[:name]]
          row && row['type'] == resource.class.cierzo_type ? row['ensure'].to_sym : :absent
        end

        # Call it after `state`.
        def plan
          PuppetX::Cierzo::Change.new(resource, self.class.client, @rows)
        end

        def stored_attributes
          return {} if state == :absent

          manifest = self.class.client.run('get', resource[:name])
          manifest.dig(resource.class.cierzo_type, resource[:name]).except('ensure')
        end
      end
    end
  end
end
