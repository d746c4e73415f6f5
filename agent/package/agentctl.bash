# shellcheck shell=bash
# Shell completion. agentctl lists the candidates: subcommands, options and names from its agent.
_agentctl() {
  local word
  COMPREPLY=()
  while IFS= read -r word; do
    if [ "$word" = :files ]; then
      compopt -o default
      return
    fi
    COMPREPLY+=("$word")
  done < <("${COMP_WORDS[0]}" complete "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
}
complete -F _agentctl agentctl
