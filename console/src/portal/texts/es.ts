import type { Texts } from './en.ts'

export const texts: Texts = {
  language: 'es',
  webhooks: 'Webhooks',
  lead: 'Llamamos a tu servidor cuando ocurre algo.',
  endpoints: 'Endpoints',
  eventTypes: 'Tipos de evento',
  allEvents: 'Todos los tipos de evento',
  someTypes: (count) => `${count} tipos de evento`,
  hiddenTypes: 'Otros tipos de evento',
  filtered: 'filtrados',
  filterHelp: 'Solo se envían los eventos que cumplen este filtro:',
  loading: 'Cargando',
  showMore: 'Mostrar más',
  cancel: 'Cancelar',
  ask: (action) => `¿${action}?`,
  save: 'Guardar',
  saved: 'Guardado.',
  copy: 'Copiar',
  copied: 'Copiado',

  expired: 'Esta página ha caducado',
  expiredHelp: 'Vuelve a abrirla desde la aplicación en la que estabas.',
  expiredKept: 'Ya no se actualiza ni se guarda nada. Aún puedes copiar lo que hay aquí.',
  continueAt: (host) => `Continuar en ${host} (pestaña nueva)`,
  notLoaded: 'No se ha cargado',
  noAnswer: 'El servidor no responde',
  idle: 'Las actualizaciones están en pausa hasta que vuelvas a usar esta página.',
  noAnswerHelp: 'Esta página lo vuelve a intentar sola.',
  failed: 'No ha funcionado.',
  formatElsewhere:
    'Esta página no puede crear peticiones en el formato de este endpoint. Para probarlo, genera un evento real.',
  gone: 'Este endpoint se ha eliminado.',
  badUrl: 'Escribe una dirección pública que empiece por https://',

  noEndpoints: 'Aún no hay endpoints',
  noEndpointsHelp: 'Añade la dirección de tu servidor. Recibirá una petición firmada por cada evento.',
  addEndpoint: 'Añadir endpoint',
  limit: {
    reached: 'No puedes añadir más endpoints',
    usage: (used, max) => `Endpoints en uso: ${used}. Tu límite: ${max}.`,
    deleteSome: (count) => `Para añadir uno, elimina antes ${count}.`,
    ask: 'Si necesitas un límite mayor, contacta con nosotros.',
  },
  url: 'URL del endpoint',
  description: 'Descripción',
  optional: 'opcional',
  events: 'Eventos',
  findType: 'Buscar un tipo',
  noTypes: 'Ningún tipo de evento coincide.',
  chooseOne: 'Elige al menos un tipo.',
  example: 'Ejemplo',
  fields: 'Campos de los datos del evento',
  required: 'obligatorio',
  values: 'Valores:',
  variant: (number) => `Variante ${number}`,
  otherNames: 'Cualquier otro nombre',
  seeSchema: 'El esquema contiene los demás detalles.',
  exampleRequest: 'Petición de ejemplo',
  exampleData: 'Ejemplo de los datos del evento',
  placeholders: 'Los valores son ficticios.',
  ownRequest:
    'Este formato crea su propia petición a partir de los datos, así que lo que recibas puede ser distinto.',
  schema: 'Esquema JSON',
  deprecated: 'Obsoleto',
  noCatalogue: 'Aún no hay tipos de evento descritos',
  noCatalogueHelp: 'Los endpoints reciben todos los eventos de todos modos.',

  format: 'Formato',
  inFormat: (name) => `Formato: ${name}`,
  formats: {
    standard: 'Estándar: tipo, hora y datos',
    raw: 'Solo los datos',
    cloudevents: 'CloudEvents',
    'cloudevents-binary': 'CloudEvents, binario',
  },
  chat: {
    disabledHelp:
      'Los mensajes esperan aquí mientras los conservemos. Revisa el canal o escribe una URL nueva, y vuelve a activar el endpoint.',
    testWorked: 'Funciona: se publicó el mensaje de prueba.',
    testFailed: 'No se publicó el mensaje de prueba.',
    title: 'Los mensajes no llegan a tu canal',
    advice:
      'Comprueba que el canal y su webhook siguen existiendo. Puedes escribir una URL nueva en los ajustes.',
  },
  sent: {
    request: 'Petición',
    headers: 'Cabeceras',
    body: 'Cuerpo',
    exactBody: 'Cuerpo exacto',
    hiddenHelp: '*** sustituye a un secreto, que no se guarda.',
    cut: (kib) => `Se envió el cuerpo entero. Solo se guardan los primeros ${kib} KiB.`,
  },
  notPrepared: 'No pudimos preparar la petición. El problema es nuestro, no tuyo.',

  credentials: {
    auth: 'Autenticación',
    none: 'Ninguna',
    keep: 'Sin cambios',
    username: 'Usuario',
    password: 'Contraseña',
    tokenUrl: 'URL del token',
    clientId: 'ID de cliente',
    clientSecret: 'Secreto de cliente',
    scope: 'Scope',
    audience: 'Audience',
    inBody: 'Enviar el ID y el secreto en el cuerpo, no en una cabecera',
    headers: 'Cabeceras secretas',
    headersHelp: 'Una por línea. Sus valores no se vuelven a mostrar.',
    savedHeaders: (names) => `Guardadas: ${names}. Lo que escribas las sustituye todas.`,
    removeHeaders: 'Quitar las cabeceras guardadas',
  },
  typeNotOffered:
    'Algunos de estos tipos de evento no están disponibles para ti. Quítalos y vuelve a guardar.',
  otherTypes:
    'Este endpoint también recibe tipos de evento que no están disponibles aquí, así que no puedes reenviar un periodo entero. Sí puedes volver a enviar cada evento.',
  credentialsAgain:
    'La URL apunta a otro servidor. Vuelve a escribir la autenticación y las cabeceras, o quítalas.',
  badAuth:
    'Revisa la autenticación. El usuario no puede contener dos puntos. Usa solo una opción: este ajuste, una contraseña en la URL o una cabecera Authorization.',
  badHeaders:
    'Escribe cada cabecera como nombre: valor, en ASCII. Nombres como Host y webhook-id están reservados. Content-Type solo puede ser application/json; charset=utf-8.',

  secret: 'Secreto de firma',
  publicKey: 'Clave pública',

  active: 'Activo',
  paused: 'En pausa',
  disabled: 'Desactivado',
  catchingUp: 'Poniéndose al día',
  lastFailed: 'Fallos recientes',
  hasDead: 'Con eventos sin entregar',
  failing: 'Fallando',
  suspended: 'Suspendido',
  suspendedHelp: 'Los envíos están suspendidos. Tus eventos esperan mientras los conservemos.',
  disabledGone: 'Tu servidor respondió 410 Gone, es decir, que no hay que enviarle nada más.',
  disabledFailing: (time) => `Todos los intentos fallaron durante ${time}.`,
  disabledRefused: (answer) => `El servicio rechazó esta URL con la respuesta ${answer}`,
  disabledHelp:
    'Los eventos esperan aquí mientras los conservemos. Revisa tu servidor y vuelve a activar el endpoint.',
  slowdown: {
    title: 'Ralentizado',
    refused:
      'El endpoint ha rechazado muchos eventos seguidos, así que enviamos más despacio, un minuto cada vez.',
    requested: 'El endpoint ha pedido una espera, así que no enviamos nada durante un minuto como máximo.',
    rate: (rate) => `Peticiones por segundo: aproximadamente ${rate}.`,
    lasted: (time) => `Esto ya dura ${time}.`,
    advice: 'Si los eventos llegan demasiado tarde, aumenta el límite de peticiones del endpoint.',
    chatAdvice:
      'Slack y Discord limitan el ritmo de los mensajes. Si llegan demasiado tarde, elige menos tipos de evento.',
  },
  health: {
    title: 'Estado',
    behind: (time) => `${time} de retraso`,
    failed: 'Intentos fallidos',
    ofLast: (failed, all) => `${failed} de los últimos ${all}`,
    failingSince: (date) => `sin éxito desde el ${date}`,
    typical: 'Duración típica',
    timeout: (time) => `límite: ${time}`,
    waiting: 'Eventos en espera',
    oldest: (time) => `el más antiguo: ${time}`,
    deadline: 'Plazo',
    disables: 'se desactiva si sigue fallando',
    deletes: 'se elimina el evento en espera más antiguo',
    lastAttempts: 'Últimos intentos',
    chart: (streak, hasFailed) =>
      `Gráfico de los últimos intentos y su duración. ${hasFailed ? 'Fallos' : 'Éxitos'} seguidos al final: ${streak}.`,
  },
  causes: {
    dns: {
      title: 'No se encuentra el nombre del host',
      advice: 'Comprueba que la URL esté bien escrita y que el nombre tenga un registro DNS público.',
    },
    tls: {
      title: 'El certificado o la configuración TLS no son válidos',
      advice:
        'Usa un certificado vigente para este host, de una autoridad pública y con la cadena completa. No exijas un certificado de cliente.',
    },
    timeout: {
      title: 'El endpoint no responde a tiempo',
      advice:
        'Responde de inmediato y haz el trabajo lento después. Comprueba que ningún firewall descarte las solicitudes.',
    },
    connection: {
      title: 'La conexión falla',
      advice:
        'Si se rechaza, comprueba el host, el puerto, el firewall y que el servidor esté en marcha. Si se corta (reset), puede que el servidor falle o exija un certificado de cliente, que no se envía.',
    },
    'forbidden-address': {
      title: 'La dirección no está permitida',
      advice: 'Usa una URL https cuyo nombre apunte a una dirección pública.',
    },
    proxy: {
      title: 'El proxy del remitente falla',
      advice:
        'El problema no está en el endpoint. El remitente debe comprobar que su proxy funciona y permite esta dirección y este puerto.',
    },
    redirect: {
      title: 'El endpoint redirige',
      advice:
        'No seguimos redirecciones. Usa la URL final. Si es una página de inicio de sesión, no lo exijas para el endpoint.',
    },
    unauthorized: {
      title: 'El endpoint deniega el acceso',
      advice:
        'Comprueba que use el secreto actual y el cuerpo sin modificar, y que no lo impida un firewall. Si exige credenciales, revisa la autenticación.',
    },
    'access-token': {
      title: 'El servidor OAuth no entrega un token de acceso',
      advice:
        'Revisa en los ajustes la URL del token, el ID de cliente, el scope y el audience, y que el secreto de cliente no haya caducado.',
    },
    'not-found': {
      title: 'Esta URL no acepta solicitudes',
      advice: 'Comprueba que la ruta sea correcta, esté desplegada y acepte POST.',
    },
    'rate-limit': {
      title: 'El endpoint limita el número de solicitudes',
      advice: 'Aumenta su límite o excluye de él estas solicitudes.',
    },
    rejected: {
      title: 'El endpoint rechaza la solicitud',
      advice: 'Lee su respuesta. Revisa cómo verifica la firma y qué tamaños y tipos acepta.',
    },
    'server-error': {
      title: 'El endpoint responde con un error del servidor',
      advice: 'Consulta los registros del servidor.',
    },
    other: {
      title: 'Los intentos están fallando',
      advice: 'Corrige el siguiente error y vuelve a intentarlo.',
    },
  },
  fromCode: 'Un 500 indica un fallo al procesar la solicitud.',
  fromProxy: (status) =>
    `Un ${status} suele venir de un proxy: el servidor está caído, sobrecargado o tarda demasiado, o ha interrumpido la solicitud.`,
  recovery: {
    send: 'Enviar los no entregados',
    enable: 'Activar y enviar',
    changed: 'Los ajustes cambiaron después de este error.',
    queued: (count) => `Eventos puestos en cola: ${count}.`,
    none: 'No había eventos que reenviar.',
    keepOpen: 'Esta página debe seguir abierta.',
    earlier: 'Algunos eventos esperan un reintento tras un error anterior',
    unordered:
      'Al enviar eventos sueltos, los posteriores pueden adelantar a los abandonados. Para mantener el orden, usa «Enviar los no entregados».',
    othersFollow: 'Los demás eventos en espera saldrán después.',
    held: 'No se envía nada hasta que se reanuden los envíos.',
  },
  deadCount: (count) => `Eventos abandonados: ${count}.`,
  pausedHelp:
    'No se envía nada. Tus eventos esperan mientras los conservemos, y saldrán en orden cuando lo reanudes.',
  pause: 'Pausar',
  resumed: 'La pausa ha terminado.',
  resume: 'Reanudar',
  waited: (count) => `Eventos en espera: ${count}.`,
  skipAndResume: 'Omitir y reanudar',
  skipWaiting: 'Omitir los eventos en espera',
  skipWaitingHelp: 'Solo se envían los eventos nuevos. Los que esperan un reintento se abandonan.',
  resumedWithNew: 'Los eventos nuevos vuelven a enviarse.',

  sendTest: 'Enviar evento de prueba',
  testWorked: 'Funciona: tu servidor aceptó el evento de prueba.',
  testFailed: 'Tu servidor no aceptó el evento de prueba.',
  answered: (status) => `Respuesta ${status}`,
  noResponse: 'Sin respuesta',
  after: (time) => `tras ${time}`,

  deliveries: 'Envíos',
  all: 'Todos',
  delivered: 'Entregado',
  waiting: 'En fila',
  retrying: 'Reintentando',
  dead: 'Abandonado',
  skipped: 'Omitido',
  noDeliveries: 'Aún no hay eventos',
  search: 'Buscar',
  found: (count) => `Resultados: ${count}`,
  noneFound: 'No se encontraron eventos',
  eventType: 'Tipo de evento',
  period: 'Periodo',
  anyTime: 'Cualquiera',
  exactTime: 'Elegir fecha',
  until: 'Hasta',
  data: 'Datos del evento',
  attempts: 'Intentos',
  attempt: (number) => `Intento ${number}`,
  nextAttempt: 'Próximo intento',
  logAnswers: 'Registrar las respuestas correctas',
  trimmed: 'El evento ya no se conserva.',
  sendAgain: 'Volver a enviar',
  sendNow: 'Enviar ahora',
  giveUp: 'Abandonar',

  resend: 'Reenviar eventos',
  resending: 'Reenviando eventos',
  since: 'Desde',

  settings: 'Ajustes',
  newSecret: 'Nuevo secreto',
  newKeys: 'Nuevo par de claves',
  delete: 'Eliminar endpoint',
}
